package serviceapi_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/outbound"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
)

const loopbackImage = "127.0.0.1:5000/app:1"

// checkingRegistry is a mock registry client. It enforces the outbound connection restriction in each
// request's context, and opens no connections.
type checkingRegistry struct{ *controltest.Facts }

func (checkingRegistry) Current(ctx context.Context, image string, _ []string) (string, error) {
	return digestOf("b"), outbound.CheckImage(ctx, outbound.RegistryLimit(ctx, api.ImageHost(image)), image)
}

func (r checkingRegistry) Digest(ctx context.Context, image string, logins []string) (string, error) {
	return r.Current(ctx, image, logins)
}

func (checkingRegistry) Tags(context.Context, string, []string) ([]string, error) { return nil, nil }

func createWithImage(w *controltest.World, by *control.Control, image string) string {
	return controltest.MustCreate(w.T, by, controltest.Spec("shop_web", controltest.InStack("shop"), controltest.Image(image)))
}

func TestImageGuardFollowsWhoChoseTheRegistry(t *testing.T) {
	setEnv := func(s *swarm.ServiceSpec) { s.TaskTemplate.ContainerSpec.Env = []string{"A=1"} }
	for name, tt := range map[string]struct {
		creator, editor string
		change          func(*swarm.ServiceSpec)
		guarded         bool
	}{
		"a token's own image":             {"token", "token", setEnv, true},
		"a token with the privilege":      {"privileged", "privileged", setEnv, false},
		"a token keeps the registry":      {"admin", "token", controltest.Image("127.0.0.1:5000/app:2"), false},
		"a token names another registry":  {"admin", "token", controltest.Image("127.0.0.1:5001/app:1"), true},
		"a token mounts another registry": {"admin", "token", controltest.MountImage("127.0.0.1:5001/data:1"), true},
		"an admin changes another field":  {"token", "admin", setEnv, true},
		"an admin names the image":        {"token", "admin", controltest.Image("127.0.0.1:5000/app:2"), false},
		"the same with the privilege":     {"token", "privileged", func(*swarm.ServiceSpec) {}, false},
	} {
		t.Run(name, func(t *testing.T) {
			w := controltest.New(t)
			callers := map[string]*control.Control{
				"token":      w.LimitedTo("shop"),
				"privileged": w.LimitedTo("shop", api.PrivilegeHostNetwork),
				"admin":      w.WithToken(api.TokenRequest{Role: "admin"}),
			}
			id := createWithImage(w, callers[tt.creator], loopbackImage)
			if err := w.ChangeAs(callers[tt.editor], id, tt.change); err != nil {
				t.Fatal(err)
			}
			if got := w.Service(id).Requester.HasGuardedImages(); got != tt.guarded {
				t.Errorf("guarded: %v", got)
			}
		})
	}
}

// TestImageUpdatesAreGuarded triggers an image update with an administrator's webhook. The webhook must not
// lift the outbound connection restriction on an image that was set by a token.
func TestImageUpdatesAreGuarded(t *testing.T) {
	for name, open := range map[string]func(*controltest.World){
		"published port": func(w *controltest.World) {
			w.Create(controltest.Spec("registry", controltest.Publish(controltest.Ingress(5000, 5000))))
		},
		"an administrator's service": func(w *controltest.World) {
			w.Create(controltest.Spec("other", controltest.Image("127.0.0.1:5000/other:1")))
		},
		"stored login": func(w *controltest.World) {
			w.Put(&api.Registry{Meta: api.Meta{ID: api.NewID()}, Host: "127.0.0.1:5000"})
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := controltest.New(t)
			id := createWithImage(w, w.LimitedTo("shop"), loopbackImage)
			admin := w.WithToken(api.TokenRequest{Role: "admin"})
			refresh := func() (string, error) {
				given, err := serviceapi.NewRefresher(admin, checkingRegistry{}).Refresh(t.Context(), "webhook", []*api.Service{w.Service(id)}, nil)
				return given[id], err
			}
			w.Create(controltest.Spec("no-tasks", controltest.Publish(controltest.Host(5000, 5001))))
			if limit := w.View().RegistryLimit("node1", "127.0.0.1:5001"); len(limit.Ports) > 0 {
				t.Errorf("a port in host mode counts without a task: %v", limit.Ports)
			}
			if _, err := refresh(); !errors.Is(err, outbound.ErrRefused) {
				t.Fatalf("a private port: %v", err)
			}
			open(w)
			if image, err := refresh(); err != nil || image != loopbackImage+"@"+digestOf("b") {
				t.Fatalf("%q, %v", image, err)
			}
			if !w.Service(id).Requester.HasGuardedImages() {
				t.Error("the update has lifted the guard")
			}
		})
	}
}

func TestPolicyLookupsAreGuarded(t *testing.T) {
	w, facts := controltest.NewPolicyWorld(t)
	w.Control.Facts = checkingRegistry{facts}
	w.Policy("signed", api.PolicySpec{Signers: api.Signers{Keys: []string{facts.Public(t)}}})
	facts.Signed[digestOf("b")] = true
	spec := controltest.Spec("shop_web", controltest.InStack("shop"), controltest.Image(loopbackImage))
	_, err := serviceapi.Create(t.Context(), w.LimitedTo("shop"), spec, "")
	if !strings.Contains(controltest.ErrorText(err), outbound.ErrRefused.Error()) {
		t.Errorf("without the privilege: %v", err)
	}
	createWithImage(w, w.LimitedTo("shop", api.PrivilegeHostNetwork), loopbackImage)
}
