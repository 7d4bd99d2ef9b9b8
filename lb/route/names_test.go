package route

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// in returns a service of a stack, as deployed by an administrator.
func in(stack, name string, list ...string) Service {
	s := service(stack+"_"+name, list...)
	s.Stack = stack
	return s
}

// limited returns a service of a stack, as deployed by a caller who is limited to that stack.
func limited(stack, name string, list ...string) Service {
	s := in(stack, name, list...)
	s.Scope = &api.Scope{Stack: stack}
	return s
}

func allowed(s Service, others ...string) Service {
	s.Scope = &api.Scope{Stack: s.Stack, Allow: others}
	return s
}

const (
	toWeb      = "traefik.http.routers.r.service=web"
	ruleOfR    = "traefik.http.routers.r.rule=Host(`r.test`)"
	usesM      = "traefik.http.routers.r.middlewares=m"
	defineWeb  = "traefik.http.services.web.loadbalancer.server.port=80"
	compressM  = "traefik.http.middlewares.m.compress=true"
	stripM     = "traefik.http.middlewares.m.stripprefix.prefixes=/m"
	headerM    = "traefik.http.middlewares.m.headers.customrequestheaders.X-Api-Key=geheim"
	forwardedM = "traefik.http.middlewares.m.headers.customrequestheaders.X-Forwarded-Proto=https"
	askM       = "traefik.http.middlewares.m.forwardauth.address=http://sso/verify"
)

// TestNames checks name resolution in labels. A name resolves first to a definition in the service's own
// stack, and then to one in another stack, but never to a definition by a caller who is limited to another
// stack.
func TestNames(t *testing.T) {
	router := []string{ruleOfR, toWeb}
	user := []string{ruleOfR, usesM}
	for name, c := range map[string]struct {
		services []Service
		want     string // the service that answers, and the service that defines the middleware; "" for no route
		problem  string
	}{
		"service of the own stack":              {[]Service{in("shop", "r", router...), in("blog", "web", defineWeb), in("shop", "web", defineWeb)}, "shop_web", ""},
		"service of another":                    {[]Service{in("shop", "r", router...), in("blog", "web", defineWeb)}, "blog_web", ""},
		"limited, of another":                   {[]Service{limited("shop", "r", router...), in("blog", "web", defineWeb)}, "", "is inactive until a service of its own stack defines web, because service blog_web belongs to another stack"},
		"limited, of another, allowed":          {[]Service{allowed(limited("shop", "r", router...), "auth-server:blog_web"), in("blog", "web", defineWeb)}, "blog_web", ""},
		"of one who is limited":                 {[]Service{in("shop", "r", router...), limited("blog", "web", defineWeb)}, "", "web of service blog_web is only for its own stack"},
		"of one who is limited, by stack":       {[]Service{in("shop", "r", ruleOfR, "traefik.http.routers.r.service=blog-web"), limited("blog", "web", compressM)}, "blog_web", ""},
		"of one who is limited, by another one": {[]Service{in("shop", "r", ruleOfR, "traefik.http.routers.r.service=blog-b-web"), limited("blog", "x", "traefik.http.services.blog-b-web.loadbalancer.server.port=80"), in("blog_b", "db", compressM)}, "", "only for its own stack"},

		"middleware of the own stack":             {[]Service{in("shop", "r", user...), in("blog", "m", stripM), in("shop", "m", compressM)}, "shop_r shop_m", ""},
		"different ones in the own stack":         {[]Service{in("shop", "r", user...), in("shop", "a", stripM), in("shop", "m", compressM)}, "", "service shop_m defines the same middleware differently"},
		"different ones in others":                {[]Service{in("shop", "r", user...), in("blog", "m", stripM), in("proxy", "m", compressM)}, "", "service proxy_m defines the same middleware differently"},
		"different ones, of which one is limited": {[]Service{in("shop", "r", user...), limited("blog", "m", stripM), in("proxy", "m", compressM)}, "shop_r proxy_m", ""},
		"limited, a shared one":                   {[]Service{limited("shop", "r", user...), in("proxy", "m", compressM)}, "shop_r proxy_m", ""},
		"only of one who is limited":              {[]Service{limited("shop", "r", user...), limited("blog", "m", compressM)}, "", "such as blog-m"},
		"of one who is limited, allowed":          {[]Service{allowed(limited("shop", "r", user...), "auth-server:blog_m"), limited("blog", "m", compressM)}, "shop_r blog_m", ""},
		"a secret header":                         {[]Service{limited("shop", "r", user...), in("proxy", "m", headerM)}, "", "sets the header X-Api-Key, which may be a secret"},
		"a secret header within the stack":        {[]Service{limited("shop", "r", user...), limited("shop", "m", headerM)}, "shop_r shop_m", ""},
		"a header about the way of a request":     {[]Service{limited("shop", "r", user...), in("proxy", "m", forwardedM)}, "shop_r proxy_m", ""},
		"a chain means what its service does": {[]Service{
			in("shop", "r", ruleOfR, "traefik.http.routers.r.middlewares=all"), in("shop", "m", stripM),
			in("proxy", "all", "traefik.http.middlewares.all.chain.middlewares=m"), in("proxy", "m", compressM),
		}, "shop_r proxy_all proxy_m", ""},
	} {
		for range 2 { // the result must not depend on the order of the services
			slices.Reverse(c.services)
			table, problems := Compile(c.services)
			got := ""
			for _, r := range table.Routes() {
				if r.Name == "r" {
					got = strings.ReplaceAll(strings.Join(r.Needs(), " "), "id-", "")
				}
			}
			if got != c.want {
				t.Errorf("%s: %q, want %q; %v", name, got, c.want, problems)
			}
			if text := fmt.Sprint(problems); c.problem == "" && len(problems) > 0 || !strings.Contains(text, c.problem) || strings.Contains(text, "geheim") {
				t.Errorf("%s: problems %s, want %q", name, text, c.problem)
			}
			if c.want == "" && len(table.Waiting()) != 1 {
				t.Errorf("%s: %d routes wait", name, len(table.Waiting()))
			}
		}
	}
}

// TestScopesAreNotConfused checks that a stack that has the same name as a privilege does not grant that privilege.
func TestScopesAreNotConfused(t *testing.T) {
	mayUseIt := allowed(limited("a", "r", ruleOfR, usesM), api.UseAuthServer)
	other := limited("b", "s", "traefik.http.routers.s.rule=Host(`s.test`)", "traefik.http.routers.s.middlewares=m")
	other.Scope.Stacks = []string{api.UseAuthServer}
	table, _ := Compile([]Service{mayUseIt, other, limited("blog", "m", compressM)})
	if routes := table.Routes(); len(routes) != 1 || routes[0].Name != "r" {
		t.Errorf("routes %+v, want only the one that may use the middleware", routes)
	}
}

// TestNamesOfAuthServers checks that the URL of an authentication server is resolved relative to the stack
// that specifies it, and that a caller who is limited to another stack cannot take over the name.
func TestNamesOfAuthServers(t *testing.T) {
	const enable, ask = "shoal.http=sso.test", "shoal.http.forward-auth=http://sso/verify"
	const web = "shoal.http=web.test"
	for name, c := range map[string]struct {
		services []Service // the first service has the route
		want     AuthServer
	}{
		"of the own stack":             {[]Service{in("shop", "web", web, ask), in("shop", "sso", enable), in("blog", "sso", enable)}, AuthServer{ID: "id-shop_sso"}},
		"of another":                   {[]Service{in("shop", "web", web, ask), in("proxy", "sso", enable)}, AuthServer{ID: "id-proxy_sso"}},
		"beside one who is limited":    {[]Service{in("shop", "web", web, ask), in("proxy", "sso", enable), limited("blog", "sso", enable)}, AuthServer{ID: "id-proxy_sso"}},
		"only of one who is limited":   {[]Service{in("shop", "web", web, ask), limited("blog", "sso", enable)}, AuthServer{Withheld: "blog_sso"}},
		"by its full name":             {[]Service{in("shop", "web", web, "shoal.http.forward-auth=http://blog_sso"), limited("blog", "sso", enable)}, AuthServer{ID: "id-blog_sso"}},
		"limited, of another":          {[]Service{limited("shop", "web", web, ask), in("proxy", "sso", enable)}, AuthServer{Withheld: "proxy_sso"}},
		"limited, by its full name":    {[]Service{limited("shop", "web", web, "shoal.http.forward-auth=http://proxy_sso"), in("proxy", "sso", enable)}, AuthServer{Withheld: "proxy_sso", Named: true}},
		"limited, allowed":             {[]Service{allowed(limited("shop", "web", web, ask), "auth-server:proxy_*"), in("proxy", "sso", enable)}, AuthServer{ID: "id-proxy_sso"}},
		"of a shared middleware":       {[]Service{in("shop", "web", ruleOfR, usesM), in("proxy", "sso", enable), in("proxy", "m", askM), in("shop", "sso", enable)}, AuthServer{ID: "id-proxy_sso"}},
		"limited, of a shared one":     {[]Service{limited("shop", "web", ruleOfR, usesM), in("proxy", "sso", enable), in("proxy", "m", askM), limited("shop", "sso", enable)}, AuthServer{Withheld: "proxy_sso"}},
		"a name without the own stack": {[]Service{in("shop", "web", web, ask), func() Service { s := limited("blog", "x", enable); s.Name = "sso"; return s }()}, AuthServer{Withheld: "sso", Named: true}},
	} {
		table, problems := Compile(c.services)
		found := false
		for _, r := range table.Routes() {
			if r.Service != c.services[0].ID {
				continue
			}
			found = true
			for _, m := range r.Middleware {
				if got := NewNames(c.services).Server(r, m.ForwardAuth); got != c.want {
					t.Errorf("%s: %+v, want %+v", name, got, c.want)
				}
			}
		}
		if text := fmt.Sprint(problems); name == "limited, of a shared one" && !strings.Contains(text, "middleware m resolves to service proxy_sso of another stack: an administrator can allow it with --allow auth-server:proxy_sso") {
			t.Errorf("%s: %s", name, text)
		}
		refused := slices.ContainsFunc(problems, func(p Problem) bool { return strings.HasPrefix(p.Text, "all requests are refused") })
		if !found || refused != (c.want.ID == "") {
			t.Errorf("%s: found %v; %v", name, found, problems)
		}
	}
}
