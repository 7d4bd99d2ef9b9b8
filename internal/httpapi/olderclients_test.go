package httpapi

import (
	"encoding/json"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"
	"github.com/google/go-cmp/cmp"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// TestFieldsOfLaterVersions clears each newer field in a fully populated spec. If the client's API version is
// too old to know the field, the stored value must be kept. For other clients, the field must be cleared.
func TestFieldsOfLaterVersions(t *testing.T) {
	testLaterFields[swarm.ServiceSpec](t, api.ServiceFields, 50)
	testLaterFields[swarm.Spec](t, clusterFields, 5)
	testLaterFields[swarm.ConfigSpec](t, fileFields, 1)
}

func testLaterFields[T any](t *testing.T, all api.Fields, atLeast int) {
	tried := 0
	var try func(fields api.Fields, path []string)
	try = func(fields api.Fields, path []string) {
		for name, f := range fields {
			at := append(slices.Clone(path), name)
			try(f.Fields, at)
			if f.Since == 0 {
				continue
			}
			tried++
			added := version{1, f.Since}
			stored, sent := full[T](), full[T]()
			clearField(reflect.ValueOf(&sent), at)
			cleared := sent
			keepNewer(added, all, &sent, stored)
			if d := cmp.Diff(cleared, sent); d != "" {
				t.Errorf("%s came back for a client of %s (-sent +kept)\n%s", at, added, d)
			}
			keepNewer(version{1, f.Since - 1}, all, &sent, stored)
			if d := cmp.Diff(stored, sent); d != "" {
				t.Errorf("%s lost by a client before %s (-stored +kept)\n%s", at, added, d)
			}
		}
	}
	try(all, nil)
	if tried < atLeast {
		t.Errorf("%T: only %d fields tried", *new(T), tried)
	}
}

// full returns a value with all its fields set, and one element in each list.
func full[T any]() T {
	var v T
	fill(reflect.ValueOf(&v).Elem())
	return v
}

func fill(v reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fill(v.Elem())
	case reflect.Struct:
		for i := range v.NumField() {
			fill(v.Field(i))
		}
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fill(v.Index(0))
	case reflect.Map:
		v.Set(reflect.MakeMap(v.Type()))
		key, value := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
		fill(key)
		fill(value)
		v.SetMapIndex(key, value)
	case reflect.String:
		v.SetString("x")
	case reflect.Bool:
		v.SetBool(true)
	case reflect.Float32, reflect.Float64:
		v.SetFloat(1)
	default:
		if v.CanInt() {
			v.SetInt(1)
		} else {
			v.SetUint(1)
		}
	}
}

// clearField clears the struct field at the given path. If the path passes through a list, the field is
// cleared in every element.
func clearField(v reflect.Value, path []string) {
	switch {
	case len(path) == 0:
		v.SetZero()
	case v.Kind() == reflect.Pointer:
		clearField(v.Elem(), path)
	case v.Kind() == reflect.Slice:
		for i := range v.Len() {
			clearField(v.Index(i), path)
		}
	default:
		clearField(v.FieldByName(path[0]), path[1:])
	}
}

// TestMountsOfOlderClients checks that when an older client updates a service, stored mount options are kept
// only for the mount that they belong to.
func TestMountsOfOlderClients(t *testing.T) {
	const with = `{"Type":"volume","Source":"a","Target":"/a","VolumeOptions":{"Subpath":"s"}}`
	for _, c := range []struct{ name, sent, want string }{
		{"unchanged, behind a new one", `{"Type":"volume","Source":"b","Target":"/b"},{"Type":"volume","Source":"a","Target":"/a","VolumeOptions":{}}`, `{"Type":"volume","Source":"b","Target":"/b"},` + with},
		{"removed", ``, ``},
		{"another volume", `{"Type":"volume","Source":"b","Target":"/a","VolumeOptions":{}}`, `{"Type":"volume","Source":"b","Target":"/a","VolumeOptions":{}}`},
		{"a client that knows more than it speaks", `{"Type":"volume","Source":"a","Target":"/a","VolumeOptions":{"Subpath":"t"}}`, `{"Type":"volume","Source":"a","Target":"/a","VolumeOptions":{"Subpath":"t"}}`},
	} {
		spec := func(mounts string) (s swarm.ContainerSpec) {
			if err := json.Unmarshal([]byte(`{"Mounts":[`+mounts+`]}`), &s); err != nil {
				t.Fatal(err)
			}
			return s
		}
		sent := spec(c.sent)
		keepNewer(version{1, 41}, api.ServiceFields["TaskTemplate"].Fields["ContainerSpec"].Fields, &sent, spec(with))
		if d := cmp.Diff(spec(c.want), sent); d != "" {
			t.Errorf("%s (-want +got)\n%s", c.name, d)
		}
	}
}

// TestScaleByOldClient sends the request that Docker 20.10.24 makes for `docker service scale web=3`, for the
// service in service-1.50.json. That client does not know the fields for half of the service's settings.
func TestScaleByOldClient(t *testing.T) {
	h := newHarness(t, noEngine)
	h.found()
	created := readFile(t, "testdata/service-1.50.json")
	if status, _, answer := h.call("POST", "/v1.50/services/create", created); status != 201 {
		t.Fatalf("%d %s", status, answer)
	}
	before := get[swarm.Service](h, "/services/web")
	update := func(version, body string) swarm.Service {
		t.Helper()
		path := "/" + version + "/services/web/update?version=" + jsonNumber(get[swarm.Service](h, "/services/web").Version.Index)
		if status, _, answer := h.call("POST", path, body); status != 200 {
			t.Fatalf("%d %s", status, answer)
		}
		return get[swarm.Service](h, "/services/web")
	}
	sent := readFile(t, "testdata/service-scale-20.10.json")
	if strings.Contains(sent, "OomScoreAdj") {
		t.Fatal("this client knows the new fields")
	}
	after := update("v1.41", sent)
	want := before.Spec
	want.Mode.Replicated.Replicas = new(uint64(3))
	if d := cmp.Diff(want, after.Spec); d != "" {
		t.Errorf("an old client's scale changed more (-want +got)\n%s", d)
	}
	if s, _ := h.node.store.View().Services.Get(after.ID); s.Revision != s.PreviousRevision {
		t.Errorf("scaling replaces tasks: revision %s, then %s", s.PreviousRevision, s.Revision)
	}
	// When a client that knows the newer fields sends the same request, the fields are cleared.
	if spec := update("v1.50", sent).Spec.TaskTemplate.ContainerSpec; spec.OomScoreAdj != 0 || spec.Healthcheck.StartInterval != 0 || spec.Mounts[0].VolumeOptions.Subpath != "" {
		t.Errorf("a client of 1.50 cleared nothing: %+v", spec)
	}
}

func readFile(t *testing.T, name string) string {
	t.Helper()
	b, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}
