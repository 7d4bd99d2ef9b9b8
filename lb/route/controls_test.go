package route

import (
	"strings"
	"testing"
)

// TestControlCharacters checks that label values with characters that no HTTP header can contain are ignored,
// and that the rest of the service's configuration still works.
func TestControlCharacters(t *testing.T) {
	const labels = "traefik.http.middlewares.m."
	for _, test := range []struct {
		label, value, want string
		left               int
	}{
		{"stripprefix.prefixes", "/a\r\nX-User: admin,/b", `"/a\r\nX-User: admin" is ignored because it contains a line break`, 1},
		{"stripprefix.prefixes", "/a\n/b", "separate paths with commas", 0},
		{"stripprefix.prefixes", "/a,\n /b", "", 2},
		{"headers.customrequestheaders.X A", "x", "is not a valid header name", 0},
		{"headers.customrequestheaders.X-A", "x\ny", "", 1},
	} {
		s := service("app", "traefik.http.routers.x.rule=Host(`a`)", "traefik.http.routers.x.middlewares=m")
		s.Labels[labels+test.label] = test.value
		table, problems := Compile([]Service{s})
		if len(table.Routes()) != 1 {
			t.Fatalf("%q: the service has no route: %+v", test.value, problems)
		}
		left := 0
		for _, m := range table.Routes()[0].Middleware {
			left += len(m.StripPrefix)
			if m.Headers != nil {
				left += len(m.Headers.Request)
			}
		}
		switch {
		case left != test.left:
			t.Errorf("%q: %d are left, want %d", test.value, left, test.left)
		case test.want == "" && len(problems) > 0, test.want != "" && (len(problems) != 1 || !problems[0].Ignored || !strings.Contains(problems[0].Text, test.want)):
			t.Errorf("%q: %+v", test.value, problems)
		}
	}
}
