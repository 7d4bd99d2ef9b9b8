package access

import (
	"strings"
	"testing"
)

func TestReadRole(t *testing.T) {
	for _, test := range []struct{ file, want string }{
		{"rules:\r\n  - verbs: [read]\r\n    kinds: ['*']\r\nlog-only: true\r\n", ""},
		{"", "the file is empty"},
		{"rules:\n  - verb: [read]\n", "line 2: no such field: verb;"},
		{"rules:\n  - verbs: read\n", "line 2: wrong kind of value"},
		{"log-only: maybe\n", "line 1: wrong kind of value"},
		{"allow: []\n---\nallow: []\n", "more than one YAML document"},
	} {
		r, err := readRole("ops", []byte(test.file))
		switch {
		case test.want == "" && (err != nil || len(r.Rules) != 1 || r.Rules[0].Verbs[0] != "read" || !r.LogOnly):
			t.Errorf("%q: got %+v, %v", test.file, r, err)
		case test.want != "" && (err == nil || !strings.Contains(err.Error(), test.want)):
			t.Errorf("%q: got %v, want %s", test.file, err, test.want)
		}
	}
}
