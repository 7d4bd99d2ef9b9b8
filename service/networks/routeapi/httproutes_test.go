package routeapi_test

import (
	"slices"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/networks/routeapi"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
)

// TestSystemSecrets checks that no service can mount the private key of a certificate, not even by the secret's ID.
func TestSystemSecrets(t *testing.T) {
	w := controltest.New(t)
	w.Put(&api.File{Meta: api.Meta{ID: "key"}, Of: api.KindSecret, Spec: swarm.ConfigSpec{Annotations: swarm.Annotations{Name: "acme/x.key"}}})
	_, err := serviceapi.Create(t.Context(), w.Control, controltest.Spec("thief", func(s *swarm.ServiceSpec) {
		s.TaskTemplate.ContainerSpec.Secrets = []*swarm.SecretReference{{SecretID: "key", SecretName: "x", File: &swarm.SecretReferenceFileTarget{Name: "x"}}}
	}), "")
	controltest.WantError(t, err, errdefs.IsInvalidArgument, "secret not found: x")
}

// TestTraefikLabels checks that Traefik labels only create routes if they are not meant for the user's own
// Traefik instance.
func TestTraefikLabels(t *testing.T) {
	for name, c := range map[string]struct {
		change func(w *controltest.World)
		routed bool
	}{
		"a new cluster": {func(*controltest.World) {}, true},
		"a cluster of an earlier release": {func(w *controltest.World) {
			cl := api.Clone(w.View().Cluster())
			cl.TraefikLabels = false
			w.Put(cl)
		}, false},
		"beside a Traefik": {func(w *controltest.World) {
			w.Create(controltest.Spec("proxy", func(s *swarm.ServiceSpec) { s.TaskTemplate.ContainerSpec.Image = "docker.io/library/traefik:v3" }))
		}, false},
		"beside another proxy": {func(w *controltest.World) {
			w.Create(controltest.Spec("proxy", controltest.Publish(controltest.Ingress(80, 80))))
		}, false},
	} {
		w := controltest.New(t)
		c.change(w)
		if got := api.RoutesHTTP(w.Create(controltest.Spec("web", controltest.Routed)).Spec.Labels); got != c.routed {
			t.Errorf("%s: routed: %v, want %v", name, got, c.routed)
		}
	}
}

// TestCanaryCredentials checks that a canary pulls its image with the same registry credentials as the stable
// service.
func TestCanaryCredentials(t *testing.T) {
	w := controltest.New(t)
	const auth = "eyJ1c2VybmFtZSI6ImFubiJ9"
	if _, err := serviceapi.Create(t.Context(), w.Control, controltest.Spec("web"), auth); err != nil {
		t.Fatal(err)
	}
	s := w.Create(controltest.Spec("web-canary", func(s *swarm.ServiceSpec) {
		s.Labels = map[string]string{api.CanaryOfLabel: "web", api.CanaryLabel: "10%"}
	}))
	if s.RegistryAuth.Reveal() != auth {
		t.Errorf("credentials %q, want %q", s.RegistryAuth, auth)
	}
}

// TestRouteOfTwoServices checks that two services that share a route are both listed with that route.
func TestRouteOfTwoServices(t *testing.T) {
	w := controltest.New(t)
	for _, name := range []string{"a", "b"} {
		w.Create(controltest.Spec(name, controltest.Traefik("", "routers.app.rule", "Host(`app.test`)", "services.app.loadbalancer.server.port", "80")))
	}
	var got []string
	for _, r := range routeapi.HTTPRoutes(w.Control) {
		got = append(got, r.Service+" "+r.Rule+" "+r.Problem)
	}
	if want := []string{"a Host(`app.test`) no task serves", "b Host(`app.test`) no task serves"}; !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}
