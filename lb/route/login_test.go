package route

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// serviceWithLabels returns a service of the stack shop. Each label has the form NAME=VALUE.
func serviceWithLabels(labels ...string) Service {
	s := Service{ID: "id", Name: "shop_admin", Stack: "shop", Labels: map[string]string{}}
	for _, label := range labels {
		name, value, _ := strings.Cut(label, "=")
		s.Labels[name] = value
	}
	return s
}

const (
	loginOn   = api.LoginLabel + "=true"
	adminHost = "shoal.http=admin.test"
)

func TestLoginLabelsAreValidated(t *testing.T) {
	for want, labels := range map[string][]string{
		`"maybe" is neither true nor false`: {adminHost, api.LoginLabel + "=maybe"},
		"the service has no route":          {loginOn},
		"the login needs HTTPS":             {adminHost, loginOn, "shoal.http.tls=off"},
		"has a wildcard":                    {adminHost + ",*.apps.test", loginOn},
		"the service has no login":          {adminHost, api.LoginExceptLabel + "=/hook"},
		"would exempt every path":           {adminHost, loginOn, api.LoginExceptLabel + "=/hook,/"},
		`"hook" is not a path`:              {adminHost, loginOn, api.LoginExceptLabel + "=hook"},
		`"/hook/*" is not a path`:           {adminHost, loginOn, api.LoginExceptLabel + "=/hook/*"},
		`"/a/../b" is not a path`:           {adminHost, loginOn, api.LoginExceptLabel + "=/a/../b"},
		"at most 50":                        {adminHost, loginOn, api.LoginExceptLabel + "=" + strings.Repeat("/a,", 51)},
	} {
		table, problems := Compile([]Service{serviceWithLabels(labels...)})
		if len(problems) != 1 || !strings.Contains(problems[0].Text, want) || len(table.Routes()) > 0 {
			t.Errorf("%v: %d routes, problems %v; want no route, and %q", labels, len(table.Routes()), problems, want)
		}
	}
}

func TestLoginCoversEveryRouteOfAService(t *testing.T) {
	const router = "traefik.http.routers.admin."
	shared := Service{ID: "other", Name: "shop_proxy", Stack: "shop", Labels: map[string]string{"traefik.http.middlewares.zip.compress": "true"}}
	for name, labels := range map[string][]string{
		"own labels":        {adminHost, loginOn},
		"Traefik":           {router + "rule=Host(`admin.test`)", loginOn},
		"shared middleware": {router + "rule=Host(`admin.test`)", router + "middlewares=zip", loginOn},
		"private preview":   {adminHost, api.LoginLabel + "=false", api.PrivatePreviewLabel + "=hash"},
	} {
		s := serviceWithLabels(labels...)
		table, problems := Compile([]Service{s, shared})
		r := table.Find(httptest.NewRequest(http.MethodGet, "https://admin.test/", nil), true)
		if r == nil || r.Login == nil || r.Login.Stack != "shop" || len(table.Guarded()) != 1 || LoginAt(s, "admin.test") == nil {
			t.Errorf("%s: the route is %+v, with the problems %v", name, r, problems)
		}
	}
}

func TestPrivatePreviewHasNoExemptPaths(t *testing.T) {
	s := serviceWithLabels(adminHost, loginOn, api.LoginExceptLabel+"=/app", api.PrivatePreviewLabel+"=hash")
	if l := LoginAt(s, "admin.test"); l == nil || !l.IsPreview || l.Exempts("/app") {
		t.Errorf("the login is %+v", l)
	}
}

func TestLoginReturnsOnlyToNamedHosts(t *testing.T) {
	own := serviceWithLabels("shoal.http=admin.test,*.apps.test", "shoal.http.redirect-from=www.test", api.PrivatePreviewLabel+"=hash")
	anyHost := serviceWithLabels("traefik.http.routers.all.rule=PathPrefix(`/`)", loginOn)
	for host, want := range map[string]bool{
		"admin.test": true, "a.apps.test": true,
		"": false, "evil.test": false, "admin.test.evil.test": false, "evilapps.test": false, "www.test": false, "*.apps.test": false,
		"evil.test/.apps.test": false, "evil.test#.apps.test": false, "evil.test\\.apps.test": false, "admin.test:8443": false,
	} {
		if got := LoginAt(own, host) != nil; got != want {
			t.Errorf("%q: %t, want %t", host, got, want)
		}
		if LoginAt(anyHost, host) != nil {
			t.Errorf("%q: a rule without a host has named it", host)
		}
	}
	if LoginAt(serviceWithLabels(adminHost), "admin.test") != nil {
		t.Error("a route without the label has a login")
	}
}
