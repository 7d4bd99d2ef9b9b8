package leanjson

import (
	"bytes"
	"encoding/json"
	"math"
	"math/rand/v2"
	"net/netip"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

type inner struct{ Hidden, Shown string }

// usual has the kinds of fields that the cluster's own objects do not use.
type usual struct {
	inner
	Hidden  int8
	Renamed uint8 `json:"other-name"`
	Skipped int   `json:"-"`
	Real    float32
	Twice   **bool
	Times   map[api.Kind]time.Time
	Structs map[string]inner `json:",omitzero"`
	Lists   [][]*inner
	Port    netip.AddrPort
	Text    secret.Value
	Maybe   secret.Value `json:",omitzero"`
	Keys    []secret.Bytes
}

type (
	recursive struct{ Next *recursive }
	quoted    struct {
		N int `json:",string"`
	}
	second    struct{ Shown string }
	ambiguous struct {
		inner
		second
	}
	formats struct {
		Series api.Series `json:",omitempty"`
		ByInt  map[int]string
		Array  [2]byte
	}
)

func usualTypes() []any {
	return []any{
		api.Cluster{},
		api.Node{},
		api.Service{},
		api.Revision{},
		api.Task{},
		api.Network{},
		api.ContainerAttachment{},
		api.File{},
		api.Chunk{},
		api.Registry{},
		api.Volume{},
		api.Token{},
		api.Role{},
		api.Quota{},
		api.Policy{},
		api.Verdict{},
		api.Audit{},
		api.Receiver{},
		api.StackPreview{},
		api.GitStack{},
		api.Hook{},
		api.AuditBlock{},
		api.AuditDelivery{},
		swarm.ServiceSpec{},
		usual{},
	}
}

func allTypes() []any { return append(usualTypes(), recursive{}, quoted{}, ambiguous{}, formats{}) }

func oneOf[T any](r *rand.Rand, values ...T) T { return values[r.IntN(len(values))] }

// fill sets random parts of a value, preferring values that are close to the zero value.
func fill(r *rand.Rand, v reflect.Value) {
	if !v.CanSet() && v.Kind() != reflect.Struct || r.IntN(4) == 0 {
		return
	}
	var special any
	switch v.Type() {
	case reflect.TypeFor[time.Time]():
		special = oneOf(r, time.Unix(r.Int64N(1<<32), r.Int64N(1e9)), time.Time{}).In(oneOf(r, time.UTC, time.FixedZone("", 3600)))
	case reflect.TypeFor[netip.Addr]():
		special = netip.MustParseAddr(oneOf(r, "10.0.0.1", "::", "fe80::1%eth0"))
	case reflect.TypeFor[netip.Prefix]():
		special = netip.MustParsePrefix(oneOf(r, "10.0.0.1/8", "::/0"))
	case reflect.TypeFor[netip.AddrPort]():
		special = netip.MustParseAddrPort("[::1]:80")
	case reflect.TypeFor[api.ClusterVersion]():
		special = oneOf(r, api.OldestVersion, api.NewClusterVersion(12, 3))
	case reflect.TypeFor[secret.Value]():
		special = secret.New(oneOf(r, "a", "null", `"}\`, "<→\u2028>"))
	case reflect.TypeFor[secret.Bytes]():
		special = secret.NewBytes(oneOf(r, []byte{}, []byte{0, 255}))
	}
	switch k := v.Kind(); {
	case special != nil:
		v.Set(reflect.ValueOf(special))
	case k == reflect.Bool:
		v.SetBool(true)
	case v.CanInt():
		v.SetInt(oneOf[int64](r, 1, -1, 10, math.MinInt64, math.MaxInt64))
	case v.CanUint():
		v.SetUint(oneOf[uint64](r, 1, 10, math.MaxUint64))
	case v.CanFloat():
		v.SetFloat(oneOf(r, 0.1, -1e21, 1e-7))
	case k == reflect.String:
		v.SetString(oneOf(r, "a", "b c", "null", "{", `"}\`, "<→\u2028>", "\x00\n\x7f", "\xff"))
	case k == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fill(r, v.Elem())
	case k == reflect.Slice:
		n := r.IntN(3)
		v.Set(reflect.MakeSlice(v.Type(), n, n))
		for i := range n {
			fill(r, v.Index(i))
		}
	case k == reflect.Map:
		v.Set(reflect.MakeMap(v.Type()))
		for range r.IntN(4) {
			key, elem := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
			fill(r, key)
			fill(r, elem)
			v.SetMapIndex(key, elem)
		}
	case k == reflect.Struct:
		for i := range v.NumField() {
			fill(r, v.Field(i))
		}
	}
}

func blank(like any) any { return reflect.New(reflect.TypeOf(like)).Interface() }

// texts returns the JSON of a random value as encoded by encoding/json and by this package.
func texts(t testing.TB, r *rand.Rand, like any) (standard, lean []byte) {
	v := blank(like)
	fill(r, reflect.ValueOf(v).Elem())
	standard, err := json.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	if lean, err = Append([]byte("["), v); err != nil {
		t.Fatal(err)
	}
	return standard, lean[1:]
}

// checkRead reports whether Read accepted a JSON text. If it did, encoding/json must recognize all fields in
// the text and decode the same value.
func checkRead(t *testing.T, text []byte, like any) bool {
	got, want := blank(like), blank(like)
	read := Read(text, got)
	if read {
		strict := json.NewDecoder(bytes.NewReader(text))
		strict.DisallowUnknownFields()
		if err := strict.Decode(want); err != nil || !json.Valid(text) {
			t.Fatalf("%T: accepted %s: %v", like, text, err)
		}
	}
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("%s\nis  %+v\nnot %+v", text, got, want)
	}
	return read
}

func TestSameAsEncodingJSON(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for i, like := range allTypes() {
		for range 200 {
			standard, lean := texts(t, r, like)
			got, want := blank(like), blank(like)
			if err := json.Unmarshal(standard, want); err != nil {
				t.Fatal(err)
			}
			if err := json.Unmarshal(lean, got); err != nil || !reflect.DeepEqual(got, want) {
				t.Fatalf("%T: wrote\n%s, which is not\n%s: %v", like, lean, standard, err)
			}
			for _, text := range [][]byte{standard, lean} {
				if !checkRead(t, text, like) && i < len(usualTypes()) {
					t.Fatalf("%T is left to encoding/json: %s", like, text)
				}
			}
		}
	}
}

func TestZeroIsLeftOut(t *testing.T) {
	for _, like := range usualTypes() {
		if text, err := Append(nil, blank(like)); string(text) != "{}" {
			t.Errorf("%T: %s, %v", like, text, err)
		}
	}
}

func TestWhatCannotBeWritten(t *testing.T) {
	for _, v := range []any{&usual{Real: float32(math.NaN())}, &api.Meta{CreatedAt: time.Unix(1<<40, 0)}} {
		if text, err := Append(nil, v); err == nil {
			t.Errorf("wrote %s", text)
		}
	}
}

func TestUnmarshalKeepsWhatWasThere(t *testing.T) {
	got := inner{Hidden: "a"}
	if err := Unmarshal([]byte(`{"Shown":"b"}`), &got); err != nil || got != (inner{"a", "b"}) {
		t.Errorf("%+v, %v", got, err)
	}
}

func TestDamagedTexts(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 4))
	for _, like := range allTypes() {
		for range 20 {
			_, text := texts(t, r, like)
			for range 50 {
				at := r.IntN(len(text))
				other := oneOf(r, "", "0", "-", ".5", "e1", ",", ":", `"`, `\`, "{", "}", "[", "]", " ", "null", "x", "\xff")
				checkRead(t, slices.Concat(text[:at], []byte(other), text[at+r.IntN(2):]), like)
				checkRead(t, text[:at], like)
			}
		}
	}
}

func FuzzRead(f *testing.F) {
	for _, text := range []string{
		`{"Hidden":128}`, `{"Hidden":-0}`, `{"Hidden":01}`, `{"Hidden":null}`, `{"hidden":1}`, `{"other-name":-0}`, `{"other-name":256}`, `{"Skipped":1}`,
		`{"Real":1e39}`, `{"Real":+1}`, `{"Twice":true,"Twice":null}`, `{"Lists":[[{"Shown":"a"}]],"Lists":[[{}]]}`, `{"Lists":[[],]}`,
		`{"Structs":{"a":{"Shown":"a"},"a":{}}}`, `{"Times":{"a":"2026-01-01T24:00:00Z"}}`, `{"Port":""}`, `{"Shown":"\ud800"}`, "{}\n\n", `{}{}`, `null`, ``,
	} {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		checkRead(t, text, usual{})
		checkRead(t, text, api.Service{})
	})
}
