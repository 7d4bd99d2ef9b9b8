package control_test

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/lb/route"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// TestRandomRoutes lets an administrator and two users, each limited to one stack, create, update and remove
// services with random labels. Nothing that one limited user defines may affect the HTTP routes of the other
// user's stack.
func TestRandomRoutes(t *testing.T) {
	const steps = 400
	for seed := range uint64(3) {
		w := controltest.New(t)
		random := rand.New(rand.NewPCG(seed, 1))
		pick := func(all ...string) string { return all[random.IntN(len(all))] }
		stacks := []string{"shop", "blog"}
		callers := map[string]*control.Control{"shop": w.LimitedTo("shop"), "blog": w.LimitedTo("blog")}
		word := func() string { return pick("web", "sso", "shop-web", "blog-web", "shop-sso", "blog-sso") }
		labels := func(stack string) func(*swarm.ServiceSpec) {
			if random.IntN(4) == 0 {
				return controltest.InStack(stack, api.HTTPLabel, pick("a.test", "b.test/x", "*.test", "c.a.test"), api.HTTPLabel+".forward-auth", "http://"+strings.Replace(word(), "-", "_", 1))
			}
			var pairs []string
			for range 1 + random.IntN(2) {
				name := pick("r", "s")
				pairs = append(pairs, "routers."+name+".rule", pick("Host(`a.test`)", "Host(`b.test`) && PathPrefix(`/x`)", "HostRegexp(`^.+\\.test$`)", "PathPrefix(`/`)", "Host(`c.a.test`) || Host(`d.test`)"),
					"routers."+name+".priority", pick("1", "50", "9999"))
				if random.IntN(2) == 0 {
					pairs = append(pairs, "routers."+name+".service", word())
				}
				if random.IntN(2) == 0 {
					pairs = append(pairs, "routers."+name+".middlewares", word())
				}
			}
			if random.IntN(2) == 0 {
				pairs = append(pairs, "services."+word()+".loadbalancer.server.port", pick("80", "81"))
			}
			if random.IntN(2) == 0 {
				pairs = append(pairs, "middlewares."+word()+"."+pick("compress", "addprefix.prefix"), pick("true", "/x"))
			}
			if random.IntN(3) == 0 {
				pairs = append(pairs, "middlewares."+word()+".forwardauth.address", "http://"+pick("sso", "web", "shop_sso", "blog_sso"))
			}
			return controltest.Traefik(stack, pairs...)
		}
		changed, refused := 0, 0
		for step := range steps {
			stack := stacks[random.IntN(2)]
			caller, who := callers[stack], stack
			if random.IntN(4) == 0 {
				caller, who = w.Control, "an administrator"
			}
			name := stack + "_" + pick("web", "sso", "x")
			s, exists := w.View().Services.One(store.ByName, name)
			var err error
			switch {
			case !exists:
				_, err = serviceapi.Create(context.Background(), caller, controltest.Spec(name, labels(stack)), "")
			case random.IntN(3) == 0:
				err = serviceapi.Remove(context.Background(), caller, s.ID)
			default:
				next := specs.Copy(s.Spec)
				labels(stack)(&next)
				err = serviceapi.Update(context.Background(), caller, s.ID, serviceapi.UpdateRequest{Version: s.Version, Spec: next})
			}
			if err != nil {
				refused++
				continue
			}
			changed++
			bad := mixedRoutes(w)
			now, _ := w.View().Services.One(store.ByName, name)
			// Existing routes are allowed to stay, so only check new or changed labels.
			if who == stack && (!exists || now != nil && !maps.Equal(now.Spec.Labels, s.Spec.Labels)) {
				bad = cmp.Or(bad, takenHost(w, name))
			}
			if bad != "" {
				t.Fatalf("seed %d, step %d, %s changed %s: %s", seed, step, who, name, bad)
			}
		}
		if changed < steps/10 || refused < steps/10 {
			t.Errorf("seed %d: %d changes, %d refusals: the test tries too little", seed, changed, refused)
		}
	}
}

// mixedRoutes describes an HTTP route that uses a service or middleware of another stack without permission.
// It returns "" if there is no such route.
func mixedRoutes(w *controltest.World) string {
	v := w.View()
	names := route.NewNames(control.RoutedServices(v))
	table, _ := w.CompileRoutes(v)
	for _, r := range table.Routes() {
		by, _ := v.Services.Get(r.By())
		stack := by.Spec.Labels[api.StackLabel]
		// part checks a service that the route refers to by name. It describes the violation, or returns ""
		// if the route may use the service.
		part := func(id, name string, led bool) string {
			s, ok := v.Services.Get(id)
			of := ""
			if ok {
				of = s.Spec.Labels[api.StackLabel]
			}
			switch {
			case !ok || of == stack:
			case led && by.Scope() != nil:
				return fmt.Sprintf("%s of %s leads to %s", r.Rule, by.Spec.Name, s.Spec.Name)
			case s.Scope() != nil && !strings.HasPrefix(name, of):
				return fmt.Sprintf("%s of %s has %s of %s, which took the name", r.Rule, by.Spec.Name, name, s.Spec.Name)
			}
			return ""
		}
		router := "traefik.http.routers." + r.Name + "."
		middleware := by.Spec.Labels[router+"middlewares"] // The route has at most one middleware.
		bad := part(r.Service, by.Spec.Labels[router+"service"], true)
		for _, id := range r.Needs()[1:] {
			bad = cmp.Or(bad, part(id, middleware, false))
		}
		for _, m := range r.Middleware {
			if m.ForwardAuth == nil {
				continue
			}
			called, server := strings.TrimPrefix(m.ForwardAuth.Address, "http://"), names.Server(r, m.ForwardAuth).ID
			// The forward-auth URL is resolved in the stack of the service that defined the middleware.
			for _, id := range r.Needs()[1:] {
				if writer, _ := v.Services.Get(id); strings.HasPrefix(name(w, server), writer.Spec.Labels[api.StackLabel]) {
					called = writer.Spec.Labels[api.StackLabel]
				}
			}
			bad = cmp.Or(bad, part(server, called, true))
		}
		if bad != "" {
			return bad
		}
	}
	return ""
}

// takenHost describes an HTTP route of the named service whose domain is already served by another stack. It
// returns "" if there is no such route.
func takenHost(w *controltest.World, name string) string {
	v := w.View()
	s, ok := v.Services.One(store.ByName, name)
	if !ok {
		return ""
	}
	table, _ := w.CompileRoutes(v)
	for _, r := range table.Routes() {
		for _, o := range table.Routes() {
			by, _ := v.Services.Get(o.By())
			if r.By() == s.ID && by.Spec.Labels[api.StackLabel] != s.Spec.Labels[api.StackLabel] && r.Overlaps(o) {
				return fmt.Sprintf("%s of %s, for which %s has %s", r.Rule, name, by.Spec.Name, o.Rule)
			}
		}
	}
	return ""
}
