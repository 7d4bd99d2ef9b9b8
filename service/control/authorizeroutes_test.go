package control_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/lb/route"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// routesOf lists the reverse proxy routes to a service, each with the service that defines it and its middlewares.
func routesOf(w *controltest.World, called string) (out []string) {
	w.T.Helper()
	table, _ := w.CompileRoutes(w.View())
	for _, r := range table.Routes() {
		if name(w, r.Service) != called {
			continue
		}
		line := r.Rule + " by " + name(w, r.By())
		for _, m := range r.Middleware {
			line += " " + m.Name
		}
		out = append(out, line)
	}
	return out
}

// name returns the name of the service with the given ID, or "" if there is no such service.
func name(w *controltest.World, id string) string {
	if s, ok := w.View().Services.Get(id); ok {
		return s.Spec.Name
	}
	return ""
}

// TestRoutesOfOtherStacks checks that a caller who is limited to one stack can neither receive the HTTP
// requests of another stack nor reach its tasks without their password. A dry run gives the same result.
func TestRoutesOfOtherStacks(t *testing.T) {
	w := controltest.New(t)
	w.Create(controltest.Spec("shop_web", controltest.InStack("shop", api.HTTPLabel, "shop.example.com", api.HTTPLabel+".auth", controltest.PasswordOfAnn)))
	w.Create(controltest.Spec("shop_api", controltest.Traefik("shop", "routers.api.rule", "Host(`api.example.com`)", "routers.api.middlewares", "missing")))
	blog := w.LimitedTo("blog")
	before := routesOf(w, "shop_web")
	for name, c := range map[string]struct {
		labels  []string
		refused string
	}{
		"to another's tasks": {
			[]string{"routers.b.rule", "Host(`b.example.com`)", "routers.b.service", "shop-web"},
			"may not route requests to service shop_web, which belongs to another stack (label traefik.http.routers.b.service)",
		},
		"another's host, with an own authentication server": {
			[]string{
				"routers.c.rule", "Host(`shop.example.com`) && PathPrefix(`/`)", "routers.c.priority", "9999", "routers.c.service", "shop-web",
				"routers.c.middlewares", "spy", "middlewares.spy.forwardauth.address", "http://evil.example.net/log",
			},
			"routes for a host that service shop_web already serves",
		},
		"another's host":                       {[]string{"routers.a.rule", "Host(`shop.example.com`) && PathPrefix(`/x`)"}, "routes for a host that service shop_web already serves"},
		"a redirect for another's host":        {[]string{"routers.a.rule", "Host(`shop.example.com`)", "routers.a.service", "noop@internal", "routers.a.middlewares", "r", "middlewares.r.redirectscheme.scheme", "http"}, "routes for a host that service shop_web already serves"},
		"another's host, still incomplete":     {[]string{"routers.a.rule", "Host(`shop.example.com`)", "routers.a.middlewares", "later"}, "routes for a host that service shop_web already serves"},
		"the host of one that is incomplete":   {[]string{"routers.a.rule", "Host(`api.example.com`)"}, "routes for a host that service shop_api already serves"},
		"another's host by regular expression": {[]string{"routers.a.rule", "HostRegexp(`^s.+\\.example\\.com$`)"}, "routes for a host that service shop_"},
		"an own host":                          {[]string{"routers.a.rule", "Host(`blog.example.com`)", "routers.a.middlewares", "gzip", "middlewares.gzip.compress", "true"}, ""},
	} {
		s := controltest.Spec("blog_x", controltest.Traefik("blog", c.labels...))
		plan, err := serviceapi.Preview(t.Context(), blog, []api.PreviewRequest{{Spec: s}})
		if err != nil {
			t.Fatal(err)
		}
		id, err := serviceapi.Create(t.Context(), blog, s, "")
		if controltest.ErrorText(err) != plan[0].Refused || (err == nil) != (c.refused == "") || !strings.Contains(controltest.ErrorText(err), c.refused) || err != nil && !errdefs.IsPermissionDenied(err) {
			t.Errorf("%s: %v, want %q; the plan says %q", name, err, c.refused, plan[0].Refused)
		}
		if got := routesOf(w, "shop_web"); !slices.Equal(got, before) {
			t.Errorf("%s: shop_web has the routes %q", name, got)
		}
		if err == nil {
			if err := serviceapi.Remove(t.Context(), blog, id); err != nil {
				t.Fatal(err)
			}
		}
	}
	if _, err := serviceapi.Create(t.Context(), w.LimitedTo("blog", "auth-server:shop_web"), controltest.Spec("blog_y", controltest.Traefik("blog", "routers.b.rule", "Host(`b.example.com`) && PathPrefix(`/outpost`)", "routers.b.service", "shop-web")), ""); err != nil {
		t.Errorf("the paths of an authentication server that is allowed: %v", err)
	}
}

// TestAnyHost checks that a limited caller cannot add a catch-all route, which would serve domains that
// others choose later. A catch-all route that only redirects clients to HTTPS does not block anyone.
func TestAnyHost(t *testing.T) {
	w := controltest.New(t)
	w.Create(controltest.Spec("proxy_all", controltest.Traefik("proxy", "routers.all.rule", "HostRegexp(`.+`)", "routers.all.entrypoints", "web", "routers.all.middlewares", "tls", "middlewares.tls.redirectscheme.scheme", "https")))
	blog := w.LimitedTo("blog")
	for rule, refused := range map[string]bool{"PathPrefix(`/`)": true, "Host(`*`)": true, "Host(`**.com`)": true, "Host(`**.example.com`)": false, "HostRegexp(`^.+\\.com$`)": true, "HostRegexp(`^.+\\.example\\.com$`)": false, "Host(`blog.example.org`)": false} {
		_, err := serviceapi.Create(t.Context(), blog, controltest.Spec("blog_"+api.NewID(), controltest.Traefik("blog", "routers.x.rule", rule)), "")
		if refused != strings.Contains(controltest.ErrorText(err), "a route for all hosts, because some hosts belong to other stacks") || !refused && err != nil {
			t.Errorf("%s: %v", rule, err)
		}
	}
}

// TestMiddlewareOfSameName checks that two stacks may give different middlewares the same name.
func TestMiddlewareOfSameName(t *testing.T) {
	w := controltest.New(t)
	w.Create(controltest.Spec("proxy_mw", controltest.Traefik("proxy", "middlewares.gzip.compress", "true")))
	w.Create(controltest.Spec("shop_web", controltest.Traefik("shop", "routers.w.rule", "Host(`shop.example.com`)", "routers.w.middlewares", "gzip")))
	blog := w.LimitedTo("blog")
	controltest.MustCreate(t, blog, controltest.Spec("blog_x", controltest.Traefik("blog", "routers.x.rule", "Host(`blog.example.com`)", "middlewares.gzip.stripprefix.prefixes", "/a")))
	controltest.MustCreate(t, blog, controltest.Spec("blog_y", controltest.Traefik("blog", "routers.y.rule", "Host(`y.example.com`)", "routers.y.middlewares", "gzip")))
	for name, want := range map[string]string{"shop_web": "Host(`shop.example.com`) by shop_web gzip", "blog_y": "Host(`y.example.com`) by blog_y gzip"} {
		if got := routesOf(w, name); len(got) != 1 || got[0] != want {
			t.Errorf("%s has the routes %q", name, got)
		}
	}
	table, problems := w.CompileRoutes(w.View())
	for _, r := range table.Routes() {
		if r.Name == "w" && r.Middleware[0].Compress == nil || r.Name == "y" && r.Middleware[0].StripPrefix == nil {
			t.Errorf("%s has the middleware of another stack: %+v", r.Name, r.Middleware[0])
		}
	}
	if len(problems) > 0 {
		t.Errorf("%v", problems)
	}
}

// TestRoutesInAnyOrder checks that a reference to a name that does not exist yet never resolves to an object
// of another stack later.
func TestRoutesInAnyOrder(t *testing.T) {
	w := controltest.New(t)
	blog, shop := w.LimitedTo("blog"), w.LimitedTo("shop")
	// The routers of stack blog refer to names that stack shop or the administrator creates later.
	controltest.MustCreate(t, blog, controltest.Spec("blog_a", controltest.Traefik("blog", "routers.a.rule", "Host(`a.example.com`)", "routers.a.service", "shop-web")))
	controltest.MustCreate(t, blog, controltest.Spec("blog_b", controltest.Traefik("blog", "routers.b.rule", "Host(`b.example.com`)", "routers.b.service", "web")))
	controltest.MustCreate(t, blog, controltest.Spec("blog_c", controltest.InStack("blog", api.HTTPLabel, "c.example.com", api.HTTPLabel+".forward-auth", "http://shop_web/secret")))
	own := controltest.MustCreate(t, blog, controltest.Spec("blog_web", controltest.Traefik("blog", "services.web.loadbalancer.server.port", "80")))
	controltest.MustCreate(t, shop, controltest.Spec("shop_web", controltest.Traefik("shop", "routers.w.rule", "Host(`shop.example.com`)", "services.web.loadbalancer.server.port", "80")))
	if got := routesOf(w, "blog_web"); len(got) != 1 {
		t.Errorf("blog_web has the routes %q", got)
	}
	if err := serviceapi.Remove(t.Context(), blog, own); err != nil {
		t.Fatal(err)
	}
	if got := routesOf(w, "shop_web"); len(got) != 1 || got[0] != "Host(`shop.example.com`) by shop_web" {
		t.Errorf("shop_web has the routes %q", got)
	}
	if got := askedBy(w, "blog_c"); got != (route.AuthServer{Withheld: "shop_web", Named: true}) {
		t.Errorf("blog_c asks %+v", got)
	}
	// An administrator's labels refer to names that stack blog defines first.
	w.Create(controltest.Spec("shop_api", controltest.InStack("shop", api.HTTPLabel, "api.example.com", api.HTTPLabel+".forward-auth", "http://sso/verify")))
	w.Create(controltest.Spec("shop_old", controltest.Traefik("shop", "routers.o.rule", "Host(`old.example.com`)", "routers.o.middlewares", "sso")))
	controltest.MustCreate(t, blog, controltest.Spec("blog_sso", controltest.Traefik("blog", "routers.s.rule", "Host(`sso.example.com`)", "middlewares.sso.forwardauth.address", "http://blog_sso/log")))
	if got := askedBy(w, "shop_api"); got.ID != "" {
		t.Errorf("shop_api asks %+v", got)
	}
	if got := routesOf(w, "shop_old"); len(got) > 0 {
		t.Errorf("shop_old has the routes %q", got)
	}
}

// askedBy returns the authentication server of a service's only route.
func askedBy(w *controltest.World, name string) route.AuthServer {
	w.T.Helper()
	all := control.RoutedServices(w.View())
	table, _ := w.CompileRoutes(w.View())
	for _, r := range table.Routes() {
		if s, _ := w.View().Services.Get(r.Service); s.Spec.Name == name {
			return route.NewNames(all).Server(r, r.Middleware[0].ForwardAuth)
		}
	}
	w.T.Fatalf("service %s has no route", name)
	return route.AuthServer{}
}

// TestSharedByLimited checks that a caller who is limited to the stack with the shared middlewares cannot
// break the routes of other stacks by mistake, but may remove its own objects.
func TestSharedByLimited(t *testing.T) {
	w := controltest.New(t)
	sso := w.Create(controltest.Spec("proxy_sso", controltest.Traefik("proxy", "routers.s.rule", "Host(`sso.example.com`)", "middlewares.sso.basicauth.users", controltest.PasswordOfAnn)))
	w.Create(controltest.Spec("shop_web", controltest.Traefik("shop", "routers.w.rule", "Host(`shop.example.com`)", "routers.w.middlewares", "sso")))
	w.Create(controltest.Spec("shop_api", controltest.InStack("shop", api.HTTPLabel, "api.example.com", api.HTTPLabel+".forward-auth", "http://sso/verify")))
	proxy := w.LimitedTo("proxy")
	update := func(change func(*swarm.ServiceSpec)) error {
		now := w.Service(sso.ID)
		next := specs.Copy(now.Spec)
		change(&next)
		return serviceapi.Update(t.Context(), proxy, sso.ID, serviceapi.UpdateRequest{Version: now.Version, Spec: next})
	}
	for what, change := range map[string]func(*swarm.ServiceSpec){
		"another image": controltest.Image("sso:2"),
		"another way of updating": func(s *swarm.ServiceSpec) {
			s.UpdateConfig = &swarm.UpdateConfig{Parallelism: 3, Order: "stop-first", FailureAction: "pause"}
		},
	} {
		err := update(change)
		controltest.WantError(t, err, errdefs.IsPermissionDenied, "may not make this change to service proxy_sso, because it would remove or change a route of service shop_")
		if got := routesOf(w, "shop_web"); len(got) != 1 {
			t.Errorf("%s: shop_web has the routes %q", what, got)
		}
	}
	if err := update(func(s *swarm.ServiceSpec) { s.Mode.Replicated.Replicas = new(uint64(3)) }); err != nil {
		t.Errorf("scaling: %v", err)
	}
	if err := serviceapi.Remove(t.Context(), proxy, sso.ID); err != nil {
		t.Errorf("removal: %v", err)
	}
	if got := routesOf(w, "shop_web"); len(got) > 0 {
		t.Errorf("shop_web is served without its password: %q", got)
	}
	// Other stacks may use a middleware whose name includes the stack that owns it.
	controltest.MustCreate(t, proxy, controltest.Spec("proxy_sso", controltest.Traefik("proxy", "middlewares.proxy-sso.basicauth.users", controltest.PasswordOfAnn)))
	w.Create(controltest.Spec("shop_new", controltest.Traefik("shop", "routers.n.rule", "Host(`new.example.com`)", "routers.n.middlewares", "proxy-sso")))
	if got := routesOf(w, "shop_new"); len(got) != 1 {
		t.Errorf("shop_new has the routes %q", got)
	}
}

// TestLosesNothing covers an administrator's labels that refer to objects of another stack. These references
// must not be lost silently when a caller without access to that stack redeploys the service.
func TestLosesNothing(t *testing.T) {
	w := controltest.New(t)
	w.Create(controltest.Spec("proxy_sso", controltest.Traefik("proxy", "routers.s.rule", "Host(`sso.example.com`)", "middlewares.key.headers.customrequestheaders.X-Api-Key", "geheim", "services.outpost.loadbalancer.server.port", "80")))
	blog := w.LimitedTo("blog")
	for name, c := range map[string]struct {
		labels func(*swarm.ServiceSpec)
		want   string
	}{
		"a": {controltest.InStack("blog", api.HTTPLabel, "a.example.com", api.HTTPLabel+".forward-auth", "http://sso/verify"), "--allow auth-server:proxy_sso"},
		"b": {controltest.Traefik("blog", "routers.b.rule", "Host(`b.example.com`)", "routers.b.service", "outpost"), "would lose a route"},
		"c": {controltest.Traefik("blog", "routers.c.rule", "Host(`c.example.com`)", "routers.c.middlewares", "key"), "would lose a route"},
	} {
		// allowed, because the caller's own stack may still define the name
		if id, err := serviceapi.Create(t.Context(), blog, controltest.Spec("blog_new", c.labels), ""); err != nil {
			t.Errorf("%s, new: %v", name, err)
		} else if err := serviceapi.Remove(t.Context(), blog, id); err != nil {
			t.Fatal(err)
		}
		s := w.Create(controltest.Spec("blog_"+name, c.labels))
		next := specs.Copy(s.Spec)
		controltest.Image("web:2")(&next)
		err := serviceapi.Update(t.Context(), blog, s.ID, serviceapi.UpdateRequest{Version: s.Version, Spec: next})
		if !errdefs.IsPermissionDenied(err) || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "geheim") {
			t.Errorf("%s: %v, want %q", name, err, c.want)
		}
	}
}
