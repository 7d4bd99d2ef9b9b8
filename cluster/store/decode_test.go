package store

import "testing"

func TestObjectEndSkipsStrings(t *testing.T) {
	for _, object := range []string{`{}`, `{"":""}`, `{"a":"}"}`, `{"a":"\"}"}`, `{"a":"\\"}`, `{"a":"\\\"}\\\\","b":{"{":1}}`} {
		if got := objectEnd([]byte(object + `,{"c":"}"}`)); got != len(object) {
			t.Errorf("%s ends at %d, want %d", object, got, len(object))
		}
		for n := range len(object) {
			if got := objectEnd([]byte(object[:n])); got != 0 {
				t.Errorf("the incomplete %s ends at %d", object[:n], got)
			}
		}
	}
}
