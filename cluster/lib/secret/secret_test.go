package secret

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"text/template"
)

func TestNoVerbPrintsTheContent(t *testing.T) {
	type holder struct {
		Text   Value
		text   Value
		data   Bytes
		list   []Value
		byName map[string]Bytes
		boxed  any
		next   *Value
	}
	printed := func(verb, content string) string {
		v, b := New(content), NewBytes([]byte(content))
		h := holder{v, v, b, []Value{v}, map[string]Bytes{"a": b}, v, &v}
		var out strings.Builder
		for _, argument := range []any{v, &v, b, &b, h, &h, []any{h}, reflect.ValueOf(h)} {
			fmt.Fprintln(&out, fmt.Errorf(verb, argument))
		}
		return out.String()
	}
	const content = "hunter2-hunter2"
	for _, verb := range strings.Fields("%v %+v %#v %s %q %x %X %d %c %U %p %w %t %10.3s %T") {
		got := printed(verb, content)
		for _, form := range []string{"hun", "68756e746572", "68756E746572", "104 117 110", "0x68, 0x75", "h u n"} {
			if strings.Contains(got, form) {
				t.Errorf("%s prints %q:\n%s", verb, form, got)
			}
		}
	}
	var page strings.Builder
	if err := template.Must(template.New("").Parse("{{.}}")).Execute(&page, New(content)); err != nil || page.String() != Placeholder {
		t.Errorf("a template prints %q, %v", page.String(), err)
	}
}

func TestJSONIsThatOfPlainTypes(t *testing.T) {
	type plain struct {
		Text     string
		Optional string `json:",omitempty"`
		Data     []byte
	}
	type hidden struct {
		Text     Value
		Optional Value `json:",omitzero"`
		Data     Bytes
	}
	for _, p := range []plain{{}, {Data: []byte{}}, {"a<b>&\"\\\n\u2028ä", "x", []byte{0, 255, 254}}} {
		h := hidden{New(p.Text), New(p.Optional), NewBytes(p.Data)}
		want, _ := json.Marshal(p)
		got, err := json.Marshal(h)
		if err != nil || !bytes.Equal(got, want) {
			t.Errorf("got %s, %v, want %s", got, err, want)
		}
		var read hidden
		if err := json.Unmarshal(want, &read); err != nil || read != h || !reflect.DeepEqual(read.Data.Reveal(), p.Data) {
			t.Errorf("%s is read as something else: %v", want, err)
		}
	}
}

func TestComparison(t *testing.T) {
	a, same, other := New("key"), New(strings.ToLower("KEY")), New("other")
	if a != same || a == other || !reflect.DeepEqual(a, same) || reflect.DeepEqual(a, other) || !New("").IsZero() {
		t.Error("secrets are not compared by their content")
	}
}
