package router

import (
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/lb/route"
)

// TestPathAsSent checks that encoded slashes and empty path segments reach the task unchanged, unless the
// normalized path would match a different route.
func TestPathAsSent(t *testing.T) {
	labels := map[string]string{
		"traefik.http.routers.all.rule":                    "Host(`a.test`)",
		"traefik.http.routers.admin.rule":                  "Host(`a.test`) && PathPrefix(`/admin`)",
		"traefik.http.routers.sso.rule":                    "Host(`sso.test`)",
		"traefik.http.routers.sso.middlewares":             "sso",
		"traefik.http.middlewares.sso.forwardauth.address": "http://sso.example.com",
	}
	routes, problems := route.Compile([]route.Service{{ID: "id", Name: "app", Labels: labels}})
	if len(problems) > 0 {
		t.Fatal(problems)
	}
	for _, c := range []struct{ host, path, route, want string }{
		{"a.test", "/api/queues/%2F/orders", "all", ""},
		{"a.test", "/login/https%3A%2F%2Fwww.example.com%2Fhome", "all", ""},
		{"a.test", "/resize/https://img.example.com/a.png", "all", ""},
		{"a.test", "/a%2Fb//c", "all", ""},
		{"a.test", "/a%2fb/%2e./x%2Fy", "all", "/x%2Fy"},
		{"a.test", "/a/..%2Fb", "all", ""},
		{"a.test", "/a//../b", "all", "/a/b"},
		{"a.test", "//a//b", "all", "/a//b"},
		{"a.test", "/a/%2e%2E", "all", "/"},
		{"a.test", "/x%2F..%2Fadmin%2Fusers", "admin", "/admin/users"},
		{"a.test", "/x/..%2Fadmin/", "admin", "/admin/"},
		{"a.test", "/admin/..%2Fx", "all", "/x"},
		{"a.test", "/.//admin", "admin", "/admin"},
		{"a.test", "/admin//x%2Fy", "admin", ""},
		{"sso.test", "/a/%2F/b", "sso", ""},
		// The path is normalized, because the authentication server may have a rule for the normalized path.
		{"sso.test", "/a//b", "sso", "/a/b"},
	} {
		r := httptest.NewRequest("GET", "http://"+c.host+c.path+"?q=%2F", nil)
		r.RequestURI = c.path + "?q=%2F"
		found := findRoute(&table{routes: routes}, r, true)
		if found == nil || found.Name != c.route {
			t.Errorf("%s has the route %+v, want %s", c.path, found, c.route)
		}
		if c.want == "" {
			c.want = c.path
		}
		if got := r.URL.RequestURI(); got != c.want+"?q=%2F" || r.RequestURI != "" && r.RequestURI != got {
			t.Errorf("%s: the task gets %s (%s), want %s", c.path, got, r.RequestURI, c.want)
		}
	}
}

// TestPathSteps checks that the part of a path that a middleware does not change keeps the client's encoding,
// and that a header tells the task what was removed.
func TestPathSteps(t *testing.T) {
	regex := route.Middleware{StripRegex: []string{"^(?:/none)", "^(?:/api|/bücher)", "^(?:/v[0-9]+)"}}
	replace := route.Middleware{RewritePath: &route.RewritePath{Regex: "(?s)^.*$", Replacement: "/a%2Fb"}}
	for _, c := range []struct {
		m                        route.Middleware
		path, want, header, gone string
	}{
		{regex, "/api/v1/x%2Fy", "/v1/x%2Fy", "X-Forwarded-Prefix", "/api"},
		{regex, "/v1/api", "/api", "X-Forwarded-Prefix", "/v1"},
		{regex, "/b%C3%BCcher/%2F/1", "/%2F/1", "X-Forwarded-Prefix", "/bücher"},
		{regex, "/x/api", "/x/api", "X-Forwarded-Prefix", ""},
		{route.Middleware{StripPrefix: []string{"/a b"}}, "/a%20b/%2F/c", "/%2F/c", "X-Forwarded-Prefix", "/a b"},
		{route.Middleware{StripPrefix: []string{"/api"}}, "/%61pi//x", "/x", "X-Forwarded-Prefix", "/api"},
		{route.Middleware{AddPrefix: "/ä"}, "/x%2Fy", "/%C3%A4/x%2Fy", "X-Forwarded-Prefix", ""},
		{replace, "/old/x%2Fy", "/a%2Fb", "X-Replaced-Path", "/old/x%2Fy"},
		{route.Middleware{RewritePath: &route.RewritePath{Regex: "^/old/(.*)", Replacement: "/new/$1"}}, "/old/%2F/x", "/new/%2F/x", "X-Replaced-Path", "/old/%2F/x"},
		{route.Middleware{RewritePath: &route.RewritePath{Regex: "^/none", Replacement: "/"}}, "/old", "/old", "X-Replaced-Path", "client"},
	} {
		e := withSteps(t, echoHeaders, c.m)
		_, got := e.do(t, "GET", c.path, "", "X-Forwarded-Prefix: client", "X-Replaced-Path: client")
		line := c.header + ": " + c.gone + "\r\n"
		if !strings.HasPrefix(got, "GET "+c.want+" ") || strings.Count(got, c.header) > 1 || strings.Contains(got, line) != (c.gone != "") {
			t.Errorf("%+v, %s: %s", c.m, c.path, got)
		}
	}
	strict := withSteps(t, echoHeaders, route.Middleware{RefuseEscapes: []string{"%2F", "%25"}})
	for path, status := range map[string]int{"/a%2fb": 400, "/a%25": 400, "/a%20b%3B": 200} {
		strict.want(t, status, "", "GET", path, "")
	}
	both := withSteps(t, echoHeaders, replace, route.Middleware{RewritePath: &route.RewritePath{Regex: "^/a", Replacement: "/b"}})
	both.want(t, 200, "X-Replaced-Path: /x\r\nX-Replaced-Path: /a%2Fb\r\n", "GET", "/x", "", "X-Replaced-Path: client")
}
