package route

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

// request returns an HTTP request as a server would receive it.
func request(url string, change ...func(*http.Request)) *http.Request {
	r := httptest.NewRequest(http.MethodGet, url, nil)
	r.RemoteAddr = "192.0.2.7:40000"
	for _, c := range change {
		c(r)
	}
	return r
}

func TestRules(t *testing.T) {
	for _, test := range []struct {
		rule     string
		old      bool
		yes, no  []string
		wantText string
	}{
		{rule: "Host(`app.example.com`)", yes: []string{"http://app.example.com/", "http://APP.example.com.:8080/x"}, no: []string{"http://example.com/", "http://x.app.example.com/"}},
		{rule: `Host("App.Example.com.")`, yes: []string{"http://app.example.com/"}, wantText: "Host(`app.example.com`)"},
		{rule: "Host(`a.example.com`, `b.example.com`) && PathPrefix(`/api`)", yes: []string{"http://b.example.com/api/x", "http://a.example.com/api"}, no: []string{"http://a.example.com/"}, wantText: "(Host(`a.example.com`) || Host(`b.example.com`)) && PathPrefix(`/api`)"},
		{rule: "Host(`*.example.com`)", yes: []string{"http://a.example.com/"}, no: []string{"http://example.com/", "http://a.b.example.com/"}},
		{rule: "Host(`*`)", yes: []string{"http://a.b.example.com/", "http://192.0.2.1/", "http:///"}},
		{rule: "Host(`**.example.com`)", yes: []string{"http://a.example.com/", "http://a.B.example.com/"}, no: []string{"http://example.com/", "http://a.example.com.test/"}},
		{rule: "Host(`münchen.example`)", yes: []string{"http://xn--mnchen-3ya.example/"}, wantText: "Host(`xn--mnchen-3ya.example`)"},
		{rule: "HostRegexp(`{sub:[a-z]{2,3}}.example.com`)", yes: []string{"http://abc.example.com/"}, no: []string{"http://abcd.example.com/", "http://abcxexample.com/"}, wantText: "HostRegexp(`^(?:[a-z]{2,3})\\.example\\.com$`)"},
		{rule: "HostRegexp(`^.+\\.example\\.com$`)", yes: []string{"http://a.b.example.com/"}, no: []string{"http://example.com/", "http://a.example.com.evil.example/"}},
		{rule: "HostRegexp(`example.com`, `{any:.*}.example.com`)", yes: []string{"http://example.com/", "http://a.example.com/"}, no: []string{"http://examplexcom/"}},
		{rule: "HostRegexp(`^\\p{L}+$`)", yes: []string{"http://abc/"}, no: []string{"http://a1/"}},
		{rule: "Path(`/a/{id:[0-9]+}`) || path(`/b`)", yes: []string{"http://x/a/12", "http://x/b"}, no: []string{"http://x/a/12/x", "http://x/a/b", "http://x/b/c"}},
		{rule: "PathPrefix(`/{tenant}/api`)", yes: []string{"http://x/t1/api/x"}, no: []string{"http://x/t1/x/api"}},
		{rule: "Path(`/a.b`)", old: true, yes: []string{"http://x/a.b"}, no: []string{"http://x/axb"}},
		{rule: "!(Host(`a.example`) || PathPrefix(`/x`)) && Method(`get`)", yes: []string{"http://b.example/"}, no: []string{"http://a.example/", "http://b.example/x"}},
		{rule: "Query(`a=1`, `b=2`)", yes: []string{"http://x/?b=2&a=1"}, no: []string{"http://x/?a=1"}},
		{rule: "Query(`a`, `1`) && QueryRegexp(`b`, `^[0-9]$`)", yes: []string{"http://x/?b=2&a=1"}, no: []string{"http://x/?a=1&b=x"}},
		{rule: "QueryRegexp(`mobile`)", yes: []string{"http://x/?mobile", "http://x/?a&mobile="}, no: []string{"http://x/", "http://x/?mobile=1"}},
		{rule: "ClientIP(`10.0.0.0/8`, `192.0.2.7`)", yes: []string{"http://x/"}},
		{rule: "ClientIP(`192.0.2.8`)", no: []string{"http://x/"}},
		{rule: "Headers(`x-mode`, `test`) && HeadersRegexp(`X-Mode`, `t`)", yes: []string{"http://x/"}},
		{rule: "Header(`X-Mode`, `tes`)", no: []string{"http://x/"}},
	} {
		r, err := parseRule(test.rule, test.old)
		if err != nil {
			t.Errorf("%s: %v", test.rule, err)
			continue
		}
		if test.wantText != "" && r.String() != test.wantText {
			t.Errorf("%s is printed as %s, want %s", test.rule, r, test.wantText)
		}
		match := r.matcher()
		for i, url := range append(test.yes, test.no...) {
			q := request(url, func(r *http.Request) { r.Header.Set("X-Mode", "test") })
			if want := i < len(test.yes); match(q) != want {
				t.Errorf("%s applies to %s: %v, want %v", r, url, !want, want)
			}
		}
	}
}

// TestMistakes checks that each common mistake in a rule produces an error that says how to correct it.
func TestMistakes(t *testing.T) {
	for rule, want := range map[string]string{
		"Host(a.example.com)":                 "write Host(`a.example.com`)",
		"Host('a.example.com')":               "single quotes",
		"Host(`a.example.com)":                "a backtick is missing",
		"Host(a.example.com`)":                "a backtick is missing",
		"Host()":                              "shells execute",
		"Host(`https://a.example.com`)":       "write a.example.com",
		"Host(`a.example.com:8080`)":          "has a port",
		"Host(`a.example.com/api`)":           "PathPrefix(`/api`)",
		"Host(`a.example.com b.example.com`)": "commas",
		"Host(“a.example.com”)":               "typographic quotation mark",
		"Host(`a.example.com\u00a0`)":         "invisible",
		"Host(`a.example.com\u200b`)":         "invisible",
		"Host(`a.*.com`)":                     "*.example.com",
		"Host(`a`) & Path(`/b`)":              "&& or ||",
		"Host(`a`) and Path(`/b`)":            "&& or ||",
		"Host(`a`) &&":                        "the rule ends",
		"(Host(`a`)":                          "closing parenthesis",
		"Hots(`a`)":                           "did you mean Host?",
		"HostSNI(`a`)":                        "TCP",
		"PathPrefix(`api`)":                   "write /api",
		"HostRegexp(`(a{30}){30}(b{1000}){1}b{1000}c{1000}d{1000}e{1000}`)": "too large",
		"HostRegexp(`(`)":                      "regular expression",
		"ClientIP(`10.0.0.0/99`)":              "address or subnet",
		"Header(`X-Mode`)":                     "needs a name and a value",
		"":                                     "the rule ends",
		strings.Repeat("(", 100) + "Host(`a`)": "nested",
		strings.Repeat("!", 20000):             "split it",
		"Host(`a`)" + strings.Repeat("||Host(`a`)", 9999): "split it",
	} {
		if _, err := parseRule(rule, false); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.60s: %v, want %q", rule, err, want)
		}
	}
}

// TestPrint checks that printing a rule and parsing the text again gives the same rule.
func TestPrint(t *testing.T) {
	var draw func(t *rapid.T, depth int) *rule
	draw = func(t *rapid.T, depth int) *rule {
		if depth > 3 {
			depth = 0
		} else {
			depth++
		}
		if depth == 0 || rapid.Bool().Draw(t, "leaf") {
			return rapid.SampledFrom([]*rule{
				call("Host", "a.example.com"), call("Host", "*.example.com"), call("Path", "/a`b"),
				call("PathPrefix", "/ \"x\"\\"), call("HeaderRegexp", "X-A", "^\u00a0|a,b\\)$"), call("Query", "a"),
			}).Draw(t, "matcher")
		}
		switch kids := []*rule{draw(t, depth), draw(t, depth)}; rapid.IntRange(0, 2).Draw(t, "operator") {
		case 0:
			return join(and, kids...)
		case 1:
			return join(or, kids...)
		default:
			return negate(kids[0])
		}
	}
	requests := []*http.Request{
		request("http://a.example.com/a%60b"), request("http://b.example.com/?a="), request("http://c/", func(r *http.Request) { r.Header.Set("X-A", "a,b)") }),
	}
	rapid.Check(t, func(t *rapid.T) {
		want := draw(t, 1)
		got, err := parseRule(want.String(), false)
		if err != nil {
			t.Fatalf("%s: %v", want, err)
		}
		if got.String() != want.String() {
			t.Fatalf("%s became %s", want, got)
		}
		for _, r := range requests {
			if got.matcher()(r) != want.matcher()(r) {
				t.Fatalf("%s applies otherwise after it was read again", want)
			}
		}
	})
}
