package route

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func compileSite(labels ...string) (*Table, []Problem) {
	s := Service{ID: "id", Name: "web", Labels: map[string]string{hostLabel: "example.com"}}
	for _, label := range labels {
		name, value, _ := strings.Cut(label, "=")
		s.Labels[hostLabel+name] = value
	}
	return Compile([]Service{s})
}

func TestInvalidSiteLabels(t *testing.T) {
	for label, want := range map[string]string{
		".compress=zstd":                       `"zstd" is neither true nor false`,
		".redirect-from=https://example.net":   "is not a domain",
		".redirect-from=example.com":           "is in shoal.http, too",
		".hsts=-1h":                            "is not true, false or a duration",
		".rate-limit=100":                      "is not a number of requests per period",
		".rate-limit=0/s":                      "is not a number of requests per period",
		".header.X-A=a\r\nSet-Cookie: admin=1": "has a line break",
		".header.X-A=a\nb":                     "has a line break",
		".header.X-A: b\r\nX-B=c":              "is not a valid name of a header",
		".header.=a":                           "is not a valid name of a header",
		".header.content-length=0":             "cannot be set",
	} {
		table, problems := compileSite(label)
		if len(table.Routes()) > 0 || len(problems) != 1 || !strings.Contains(problems[0].Text, want) {
			t.Errorf("%q: %v, want %q", label, problems, want)
		}
	}
}

func TestSiteLabels(t *testing.T) {
	table, problems := compileSite(".hsts=true", ".redirect-from=www.example.com, example.net", ".port=3000")
	if len(problems) > 0 || len(table.Hosts()) != 3 || !slices.Equal(table.Ports("id"), []uint16{3000}) {
		t.Fatalf("certificates %v, ports %v, problems %v", table.Hosts(), table.Ports("id"), problems)
	}
	for _, r := range table.Routes() {
		if got := fmt.Sprint(r.Middleware[0].Headers.Response); got != "map[Strict-Transport-Security:max-age=31536000]" {
			t.Errorf("%s has the headers %s", r.Rule, got)
		}
		if r.OnlyRedirects() == r.Names("example.com") {
			t.Errorf("%s only redirects: %t", r.Rule, r.OnlyRedirects())
		}
	}
}

func TestAutoHost(t *testing.T) {
	table, problems := compileSite("=auto/api to port 81, automatic.test", ".auto-domain=web.apps.test")
	if r := table.Naming("web.apps.test"); len(problems) > 0 || r == nil || r.Port != 81 || table.Naming("automatic.test") == nil {
		t.Errorf("hosts %v, problems %v", table.Hosts(), problems)
	}
	table, problems = compileSite("=auto")
	if len(problems) != 1 || !problems[0].Ignored || table.Naming("auto") == nil {
		t.Errorf("without a domain: hosts %v, problems %v", table.Hosts(), problems)
	}
}
