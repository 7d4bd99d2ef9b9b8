package route

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func server(n Names, address, from string) AuthServer {
	return n.Server(&Route{by: &Service{Name: from}}, &ForwardAuth{Address: address})
}

// TestForwardAuthOptions checks that Traefik's forward authentication options take effect.
func TestForwardAuthOptions(t *testing.T) {
	const define = "traefik.http.middlewares.sso.forwardauth."
	table := compile(t, service("web", "traefik.http.routers.web.rule=Host(`web.test`)", "traefik.http.routers.web.middlewares=sso",
		define+"address=https://sso.example.com", define+"addauthcookiestoresponse=session,csrf", define+"headerfield=X-User", define+"preservelocationheader=true",
		define+"preserverequestmethod=true", define+"forwardbody=true", define+"maxbodysize=1000", define+"tls.insecureskipverify=true", define+"tls.ca=-----BEGIN CERTIFICATE-----"))
	want := ForwardAuth{
		Address: "https://sso.example.com", Cookies: []string{"session", "csrf"}, UserHeader: "X-User", KeepMethod: true, Body: 1000, Insecure: true, Roots: "-----BEGIN CERTIFICATE-----",
	}
	if d := cmp.Diff(want, *table.Routes()[0].Middleware[0].ForwardAuth, exported()); d != "" {
		t.Error(d)
	}
}

// TestAuthServer checks that the URL of an authentication server refers to a service by the same names that
// containers use, and that a server that the nodes cannot reach is reported.
func TestAuthServer(t *testing.T) {
	const enable = "traefik.enable=true"
	names := NewNames([]Service{
		service("auth", enable), service("a_auth", enable), service("b_auth", enable), service("c_sso", enable), service("hidden", "traefik.http.middlewares.m.compress=true"),
	})
	for _, c := range []struct {
		address, from, want string
		outside             bool
	}{
		{"http://auth:9091/x", "a_web", "id-a_auth", false},
		{"http://AUTH", "other", "id-auth", false},
		{"http://tasks.b_auth", "a_web", "id-b_auth", false},
		{"https://sso/", "a_web", "id-c_sso", false},
		{"http://hidden", "a_web", "", false},
		{"http://auth.example.com", "a_web", "", true},
		{"http://[2001:db8::1]:80", "a_web", "", true},
	} {
		if got := server(names, c.address, c.from); got.ID != c.want || got.Outside != c.outside {
			t.Errorf("%s from %s: %+v", c.address, c.from, got)
		}
	}
	two := NewNames([]Service{service("a_auth", enable), service("b_auth", enable)})
	if got := server(two, "http://auth", "c_web"); got.ID != "" {
		t.Errorf("one of two services was guessed: %+v", got)
	}

	const router, define = "traefik.http.routers.web.", "traefik.http.middlewares.sso.forwardauth."
	web := service("web", router+"rule=Host(`web.test`)", router+"middlewares=sso")
	sso := service("x_sso", enable, "traefik.http.routers.sso.rule=Host(`sso.test`)", define+"address=http://x_sso:9091/verify", define+"trustforwardheader=true", define+"authresponseheaders=Remote-User, Remote-Groups")
	table := compile(t, web, sso)
	i := slices.IndexFunc(table.Routes(), func(r *Route) bool { return r.Name == "web" })
	if a := table.Routes()[i].Middleware[0].ForwardAuth; a == nil || a.Address != "http://x_sso:9091/verify" || len(a.ResponseHeaders) != 2 {
		t.Errorf("%+v", a)
	}
	table, problems := Compile([]Service{service("web", "shoal.http=web.test", "shoal.http.forward-auth=http://sso:9091")})
	if len(table.Routes()) != 1 || table.Routes()[0].Middleware[0].ForwardAuth == nil {
		t.Error("a route without its authentication server")
	}
	if len(problems) != 1 || !problems[0].Ignored || problems[0].Label != "shoal.http.forward-auth" || !strings.Contains(problems[0].Text, "all requests are refused until a service exists for the authentication server http://sso:9091") {
		t.Errorf("%v", problems)
	}
}
