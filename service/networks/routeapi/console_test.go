package routeapi_test

import (
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/networks/routeapi"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
)

// TestConsoleHost checks that no service may serve anything on the console's domain, because the service's
// scripts could then use the console.
func TestConsoleHost(t *testing.T) {
	w := controltest.New(t)
	at := func(label, value string) func(*swarm.ServiceSpec) {
		return func(s *swarm.ServiceSpec) { s.Labels = map[string]string{label: value} }
	}
	set := func(host string) error {
		cl := w.View().Cluster()
		spec := cl.Spec
		spec.Labels = map[string]string{api.ConsoleLabel: host}
		return clusterapi.Update(t.Context(), w.Control, cl.Version, spec, swarm.UpdateFlags{})
	}
	w.Create(controltest.Spec("web", at(api.HTTPLabel, "ops.example.com/web")))
	controltest.WantError(t, set("ops.example.com"), errdefs.IsAlreadyExists, "--ui ops.example.com: service web already has a route for this domain (shoal.http)")
	controltest.WantError(t, set("https://ops.example.com"), errdefs.IsInvalidArgument, "must be a domain such as ops.example.com")
	if err := set("console.example.com"); err != nil {
		t.Fatal(err)
	}
	_, err := serviceapi.Create(t.Context(), w.Control, controltest.Spec("thief", at(api.HTTPLabel, "a.example.com, console.example.com/x")), "")
	controltest.WantError(t, err, errdefs.IsAlreadyExists, "the console of this swarm already uses the domain console.example.com: choose another domain for service thief")
	_, err = serviceapi.Create(t.Context(), w.Control, controltest.Spec("proxy", func(s *swarm.ServiceSpec) {
		s.EndpointSpec = &swarm.EndpointSpec{Ports: []swarm.PortConfig{{PublishedPort: 443, TargetPort: 443}}}
	}), "")
	controltest.WantError(t, err, errdefs.IsFailedPrecondition, "ports 80 and 443 serve the console of this swarm, console.example.com")
	old := w.Create(controltest.Spec("old", controltest.Traefik("", "routers.old.rule", "Host(`console.example.com`)", "services.old.loadbalancer.server.port", "80")))
	if told := routeapi.Compile(w.Control, w.View()).Warnings(old); len(told) != 1 || !strings.Contains(told[0].Text, "no request for console.example.com reaches this route") {
		t.Errorf("labels for Traefik: %+v", told)
	}
	if routes := routeapi.HTTPRoutes(w.Control); len(routes) != 3 || routes[1].Service != api.ConsoleRoute || routes[1].Rule != "Host(`console.example.com`)" {
		t.Errorf("%+v", routes)
	}
}

func TestCheckConsole(t *testing.T) {
	for host, ok := range map[string]bool{
		"": true, "ops.example.com": true, "ops": true, "x-1.test": true,
		"Ops.example.com": false, "*.example.com": false, "ops.example.com:443": false, "ops.example.com/": false, "10.0.0.1": false, "::1": false, "-a.test": false, "a..b": false, "ops.": false,
	} {
		if err := api.CheckConsole(host); (err == nil) != ok {
			t.Errorf("%q: %v", host, err)
		}
	}
}
