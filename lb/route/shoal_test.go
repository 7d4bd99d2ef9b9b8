package route

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

const hash = "$2y$05$c4WoMPo3SXsafkva.HHa6uXQZWr7oboPiC2bT/r7q1BB8I2s0BRqC"

// labels returns labels written as NAME=VALUE.
func labels(list ...string) map[string]string {
	m := map[string]string{}
	for _, l := range list {
		name, value, _ := strings.Cut(l, "=")
		m[name] = value
	}
	return m
}

func service(name string, list ...string) Service {
	return Service{ID: "id-" + name, Name: name, Labels: labels(list...)}
}

// compile compiles services into a route table, and fails the test if there is any problem.
func compile(t *testing.T, services ...Service) *Table {
	t.Helper()
	table, problems := Compile(services)
	for _, p := range problems {
		t.Errorf("%s: %s", p.Service, p)
	}
	return table
}

func TestShoal(t *testing.T) {
	table := compile(t, service("shop_web",
		"shoal.http=app.example.com, app.example.com/api/ to port 9000, *.example.org",
		"shoal.http.port=8080", "shoal.http.scheme=h2c", "shoal.http.tls=secret:cert", "shoal.http.sticky=true",
		"shoal.http.health=/health", "shoal.http.auth=ann:"+strings.ReplaceAll(hash, "$", "$$"),
		"shoal.http.allow=10.0.0.0/8, 192.0.2.7", "shoal.http.strip=true", "shoal.http.max-body=10m",
	))
	for url, port := range map[string]uint16{
		"http://app.example.com/":       8080,
		"http://app.example.com/api":    9000,
		"http://app.example.com/api/x":  9000,
		"http://app.example.com/apiary": 8080,
		"http://x.example.org/":         8080,
		"http://x.y.example.org/":       0,
	} {
		r := table.Find(request(url), true)
		if r == nil && port != 0 || r != nil && r.Port != port {
			t.Errorf("%s: %+v, want port %d", url, r, port)
		}
		if table.Find(request(url), false) != nil || table.Redirects(request(url)) != (port != 0) {
			t.Errorf("%s without TLS is not redirected", url)
		}
	}
	got := *table.Find(request("http://app.example.com/api"), true)
	want := Route{
		Service: "id-shop_web", Name: "shop_web", Priority: 76, Secure: true, Certificate: Certificate{Secret: "cert"},
		Rule: "Host(`app.example.com`) && (Path(`/api`) || PathPrefix(`/api/`))", Port: 9000, Scheme: H2C, PassHost: true,
		Sticky: &Cookie{Name: "shoal_shop-web", Secure: true, HTTPOnly: true, SameSite: "lax"},
		Health: &Health{Path: "/health", Method: "GET", Interval: 30 * time.Second, Timeout: 5 * time.Second},
		Middleware: []Middleware{
			{Name: "shoal.http.allow", AllowFrom: &AllowFrom{Ranges: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8"), netip.MustParsePrefix("192.0.2.7/32")}}},
			{Name: "shoal.http.auth", BasicAuth: &BasicAuth{Users: map[string]string{"ann": hash}}},
			{Name: "shoal.http.max-body", MaxBody: 10 << 20},
			{Name: "shoal.http.strip", StripPrefix: []string{"/api"}},
		},
	}
	want.Priority = len(want.Rule)
	if d := cmp.Diff(want, got, exported(), cmp.Comparer(func(a, b netip.Prefix) bool { return a == b })); d != "" {
		t.Error(d)
	}
	if d := cmp.Diff(map[string]Certificate{"app.example.com": {Secret: "cert"}, "*.example.org": {Secret: "cert"}}, table.Hosts()); d != "" {
		t.Error(d)
	}
}

// exported returns an option that makes cmp ignore unexported fields.
func exported() cmp.Option {
	return cmp.FilterPath(func(p cmp.Path) bool {
		f, ok := p.Last().(cmp.StructField)
		return ok && f.Name()[0] >= 'a'
	}, cmp.Ignore())
}

func TestStripAuth(t *testing.T) {
	for label, want := range map[string]bool{"shoal.http.tls=auto": false, "shoal.http.strip-auth=false": false, "shoal.http.strip-auth=true": true} {
		r := compile(t, service("web", "shoal.http=app.example.com", "shoal.http.auth=ann:"+hash, label)).Routes()[0]
		if got := r.Middleware[0].BasicAuth.Remove; got != want {
			t.Errorf("%s: the password is kept from tasks: %v", label, got)
		}
	}
}

func TestTLSOff(t *testing.T) {
	table := compile(t, service("web", "shoal.http=app.example.com", "shoal.http.tls=off"))
	r := request("http://app.example.com/")
	if table.Find(r, false) == nil || table.Redirects(r) || len(table.Hosts()) > 0 {
		t.Error("a service without TLS does not answer by HTTP alone")
	}
}

func TestShoalMistakes(t *testing.T) {
	for _, test := range []struct{ label, want string }{
		{"shoal.http=https://app.example.com/x", "write shoal.http=app.example.com/x"},
		{"shoal.http=app.example.com:8080", "shoal.http=app.example.com to port 8080"},
		{"shoal.http=app.example.com b.example.com", "commas"},
		{"shoal.http=/api", "has no host"},
		{"shoal.http=", "lists no host"},
		{"shoal.http=app.example.com/*", "all paths below"},
		{"shoal.http=*", "*.example.com"},
		{"shoal.http=app.example.com to port web", "is not a valid port"},
		{"shoal.http.prot=80", "did you mean shoal.http.port?"},
		{"shoal.http.port=0", "is not a valid port"},
		{"shoal.http.scheme=ftp", "h2c"},
		{"shoal.http.tls=cert", "secret:NAME"},
		{"shoal.http.sticky=a b", "shoal.http.sticky=true"},
		{"shoal.http.health=health", "/health"},
		{"shoal.http.auth=ann:secret", "htpasswd -nB ann"},
		{"shoal.http.allow=10.0.0.0/64", "10.0.0.0/8"},
		{"shoal.http.strip=/api", "shoal.http.strip=true"},
		{"shoal.http.max-body=big", "10m"},
	} {
		table, problems := Compile([]Service{service("web", "shoal.http=ok.example.com", test.label)})
		if len(problems) != 1 || problems[0].Ignored || !strings.Contains(problems[0].String(), test.want) || len(table.Routes()) > 0 {
			t.Errorf("%s: %v, want %q and no route", test.label, problems, test.want)
		}
		if len(problems) > 0 && strings.Contains(problems[0].Text, ":secret") {
			t.Errorf("a message shows a password: %s", problems[0])
		}
	}
}
