package control_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/audit"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// silentNodes is a fake for nodes that report no canary metrics.
type silentNodes struct{}

func (silentNodes) CanaryFigures(context.Context, api.CanaryQuestion) map[string]api.CanaryMetrics {
	return nil
}

// promote advances the clock past a canary's trial period, and returns the stable service.
func promote(w *controltest.World, stable, canary string) *api.Service {
	w.T.Helper()
	w.PutTask(canary, swarm.TaskStateRunning)
	w.Canaries = silentNodes{}
	w.Now = func() time.Time { return time.Now().Add(time.Hour) }
	defer func() { w.Now = time.Now }()
	if err := serviceapi.FollowCanary(w.T.Context(), w.Control, w.View(), w.Service(stable), w.Service(canary), &serviceapi.Trial{}); err != nil {
		w.T.Fatal(err)
	}
	return w.Service(stable)
}

func canaryOf(name string, more ...string) func(*swarm.ServiceSpec) {
	return controltest.InStack("shop", append([]string{api.CanaryOfLabel, name, api.CanaryLabel, "0%", api.CanaryForLabel, "1s"}, more...)...)
}

// TestNewVersionGetsNoRights checks that the automatic promotion of a canary does not give it privileges that
// the user who deployed the canary does not have.
func TestNewVersionGetsNoRights(t *testing.T) {
	w := controltest.New(t)
	setClusterLabel(w, control.AllowPrivileged, "true")
	w.Create(controltest.Spec("shop_agent", controltest.InStack("shop", api.PrivilegedLabel, "true", api.DevicesLabel, "/dev/sda"), controltest.Image("acme/agent")))
	w.Create(controltest.Spec("shop_net", controltest.InStack("shop"), func(s *swarm.ServiceSpec) {
		s.TaskTemplate.Networks = []swarm.NetworkAttachmentConfig{{Target: "host"}}
	}))
	web := w.Create(controltest.Spec("shop_web", controltest.InStack("shop"), controltest.Image("acme/web:1")))
	deploy := api.TokenRequest{Role: access.Deploy, Stacks: []string{"shop"}}
	shop := w.WithToken(deploy)
	for name, privilege := range map[string]string{"shop_agent": "privileged", "shop_net": "host-network"} {
		_, err := serviceapi.Create(t.Context(), shop, controltest.Spec(name+"-new", canaryOf(name), controltest.Image("other/image")), "")
		controltest.WantError(t, err, errdefs.IsPermissionDenied, "may not run service "+name)
		controltest.WantError(t, err, errdefs.IsPermissionDenied, "--allow "+privilege)
	}

	// The permission check also applies if the label for automatic promotion is added later.
	id := controltest.MustCreate(t, shop, controltest.Spec("shop_agent-new", controltest.InStack("shop", api.CanaryOfLabel, "shop_agent", api.CanaryLabel, "0%"), controltest.Image("other/image")))
	next := specs.Copy(w.Service(id).Spec)
	next.Labels[api.CanaryForLabel] = "1s"
	controltest.WantError(t, serviceapi.Update(t.Context(), shop, id, serviceapi.UpdateRequest{Version: w.Service(id).Version, Spec: next}), errdefs.IsPermissionDenied, "--allow privileged")

	// The stable service may gain privileges while the canary is running.
	id = controltest.MustCreate(t, shop, controltest.Spec("shop_web-new", canaryOf("shop_web"), controltest.Image("acme/web:2")))
	before := w.Change(web.ID, func(s *swarm.ServiceSpec) { s.Labels[api.PrivilegedLabel] = "true" })
	now := promote(w, web.ID, id)
	if now.Spec.TaskTemplate.ContainerSpec.Image != before.Spec.TaskTemplate.ContainerSpec.Image {
		t.Errorf("the new version is privileged: %+v", now.Spec)
	}
	if u := now.UpdateStatus; u == nil || !strings.Contains(u.Message, "the canary cannot be promoted") || !strings.Contains(u.Message, "--allow privileged") {
		t.Errorf("nobody says why: %+v", u)
	}
	if _, ok := w.View().Services.Get(id); ok {
		t.Error("the new version is still there")
	}
}

// TestLogNamesRequester checks that the audit log attributes a delayed action of the cluster to the user who
// requested it, even if that user's token has expired.
func TestLogNamesRequester(t *testing.T) {
	w := controltest.New(t)
	setClusterLabel(w, audit.LabelKeep, "24h")
	web := w.Create(controltest.Spec("shop_web", controltest.InStack("shop"), controltest.Image("acme/web:1")))
	shop := w.WithToken(api.TokenRequest{Role: access.Deploy, Stacks: []string{"shop"}, Expiry: 10 * time.Minute})
	id := controltest.MustCreate(t, shop, controltest.Spec("shop_web-new", canaryOf("shop_web"), controltest.Image("acme/web:2")))
	if now := promote(w, web.ID, id); now.Spec.TaskTemplate.ContainerSpec.Image != "acme/web:2" {
		t.Fatalf("not promoted: %+v", now.UpdateStatus)
	}
	lines, _ := controltest.Audited(t, w.Control, 0)
	if last := lines[len(lines)-1]; last != shop.Caller().Name+": update service shop_web: image: acme/web:1 → acme/web:2" {
		t.Error(last)
	}

	// Delayed actions are no longer carried out for a token that was removed.
	id = controltest.MustCreate(t, shop, controltest.Spec("shop_web-3", canaryOf("shop_web"), controltest.Image("acme/web:3")))
	if err := clusterapi.RemoveToken(t.Context(), w.Control, shop.Caller().ID); err != nil {
		t.Fatal(err)
	}
	if now := promote(w, web.ID, id); now.Spec.TaskTemplate.ContainerSpec.Image != "acme/web:2" || !strings.Contains(now.UpdateStatus.Message, "was removed") {
		t.Errorf("promoted for a token that was removed: %+v", now.UpdateStatus)
	}
}

// root returns a Control with the permissions of an administrator on the Unix socket.
func root(w *controltest.World) *control.Control {
	w.T.Helper()
	c, err := w.As(access.Caller{Means: access.Socket, Name: "root"})
	if err != nil {
		w.T.Fatal(err)
	}
	return c
}

// TestSameFileTakesNoRights checks that redeploying an unchanged stack file as a limited user does not reduce
// the service's permissions. The file refers to networks by name and the stored spec by ID, but that
// difference must not count as a change.
func TestSameFileTakesNoRights(t *testing.T) {
	w, _ := newNames(t)
	s := controltest.Spec("shop_web", controltest.InStack("shop"), controltest.Joining("public"))
	id := controltest.MustCreate(t, root(w), s)
	if err := serviceapi.Update(t.Context(), w.LimitedTo("shop"), id, serviceapi.UpdateRequest{Version: w.Service(id).Version, Spec: specs.Copy(s)}); err != nil {
		t.Fatal(err)
	}
	if now := w.Service(id); now.Scope() != nil || now.Requester.Name != "root" {
		t.Errorf("asked by %+v with %+v", now.Requester, now.Scope())
	}
}

// TestLabelsTakeNoVolumes checks that a label change by a limited user does not revoke a service's access to
// volumes. Nodes refuse to mount volumes outside a service's permission scope, so access that an
// administrator granted must remain as long as the tasks do not change.
func TestLabelsTakeNoVolumes(t *testing.T) {
	w := controltest.New(t)
	shop := w.LimitedTo("shop")
	id := controltest.MustCreate(t, root(w), controltest.Spec("shop_web", controltest.InStack("shop"), func(s *swarm.ServiceSpec) {
		s.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{{Type: mount.TypeVolume, Source: "blog_data", Target: "/data"}}
	}))
	for _, owner := range []string{"ann", "bob"} {
		if err := w.ChangeAs(shop, id, func(s *swarm.ServiceSpec) { s.Labels["owner"] = owner }); err != nil {
			t.Fatal(err)
		}
		if scope := w.Service(id).Scope(); scope == nil || !scope.Allows("volume", "blog_data") || scope.Allows("volume", "blog_other") {
			t.Errorf("after the change by %s: %+v", owner, scope)
		}
	}
	controltest.WantError(t, w.ChangeAs(shop, id, controltest.Image("other")), errdefs.IsPermissionDenied, "--allow volume:blog_data")
}

// TestRollbackGivesNoRights checks that when an administrator rolls a service back to a spec that a limited
// user wrote, the spec does not gain the administrator's permissions.
func TestRollbackGivesNoRights(t *testing.T) {
	w := controltest.New(t)
	id := controltest.MustCreate(t, w.LimitedTo("shop"), controltest.Spec("shop_web", controltest.InStack("shop"), controltest.Image("acme/web:1")))
	if err := w.ChangeAs(root(w), id, func(s *swarm.ServiceSpec) { s.TaskTemplate.ContainerSpec.Hostname = "web" }); err != nil {
		t.Fatal(err)
	}
	for _, limited := range []bool{true, false} {
		if err := serviceapi.Update(t.Context(), root(w), id, serviceapi.UpdateRequest{Version: w.Service(id).Version, Rollback: true}); err != nil {
			t.Fatal(err)
		}
		if s := w.Service(id); (s.Scope() != nil) != limited || (s.Requester.Name != "root") != limited {
			t.Errorf("%s: asked by %+v with %+v", s.Spec.TaskTemplate.ContainerSpec.Image, s.Requester, s.Scope())
		}
	}
}

// TestNewVersionOfEarlierRelease tests a canary that was deployed by an earlier shoal release, which did not
// record the user. If the cluster has no tokens, that user must have been an administrator.
func TestNewVersionOfEarlierRelease(t *testing.T) {
	w := controltest.New(t)
	admin := func(s *swarm.ServiceSpec) { s.TaskTemplate.ContainerSpec.CapabilityAdd = []string{"CAP_NET_ADMIN"} }
	for _, tokens := range []bool{false, true} {
		web := w.Create(controltest.Spec("shop_web", controltest.InStack("shop"), controltest.Image("acme/web:1"), admin))
		canary := w.Create(controltest.Spec("shop_web-new", canaryOf("shop_web"), controltest.Image("acme/web:2"), admin))
		if tokens {
			w.LimitedTo("shop")
		}
		if now := promote(w, web.ID, canary.ID); (now.Spec.TaskTemplate.ContainerSpec.Image == "acme/web:2") == tokens {
			t.Errorf("with tokens %t: %+v", tokens, now.UpdateStatus)
		}
		if err := serviceapi.Remove(t.Context(), w.Control, web.ID); err != nil {
			t.Fatal(err)
		}
	}
}
