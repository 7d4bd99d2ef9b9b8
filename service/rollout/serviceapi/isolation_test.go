package serviceapi_test

import (
	"testing"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"
	"github.com/google/go-cmp/cmp"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/service/rules/isolation"
)

// isolatedWorld has an isolated stack "copy", of which only a volume is left.
func isolatedWorld(t *testing.T) *controltest.World {
	w := upgradedWorld(t)
	w.Put(
		&api.StoredStack{Meta: api.Meta{ID: "origin"}, Stack: "copy", Isolation: &api.StackIsolation{}},
		&api.Volume{Meta: api.Meta{ID: "data"}, Name: "copy_data", Labels: map[string]string{api.StackLabel: "copy"}},
	)
	return w
}

func exposedSpec(name string) swarm.ServiceSpec {
	return controltest.Spec(name, controltest.InStack("copy"), controltest.Publish(controltest.Ingress(80, 0)))
}

func noOwnNetwork(string) bool { return false }

func wantUsed(t *testing.T, s *api.Service, want ...api.Allowance) {
	t.Helper()
	if diff := cmp.Diff(want, isolation.Used(&s.Spec, noOwnNetwork)); diff != "" {
		t.Errorf("what service %s uses (-want +got):\n%s", s.Spec.Name, diff)
	}
}

func TestLeaderIsolatesEveryServiceOfACopy(t *testing.T) {
	w := isolatedWorld(t)
	web := w.Create(exposedSpec("copy_web"))
	wantUsed(t, web)
	wantUsed(t, w.Change(web.ID, func(s *swarm.ServiceSpec) { *s = exposedSpec("copy_web") }))

	err := w.ChangeAs(w.Control, web.ID, func(s *swarm.ServiceSpec) { delete(s.Labels, api.OutboundLabel) })
	controltest.WantError(t, err, errdefs.IsInvalidArgument, "shoal stack allow copy outbound")

	w.Change(web.ID, func(s *swarm.ServiceSpec) {
		if _, err := isolation.Isolate(s, []api.Allowance{api.AllowOutbound}, noOwnNetwork); err != nil {
			t.Fatal(err)
		}
	})
	if err := serviceapi.Remove(t.Context(), w.Control, web.ID); err != nil {
		t.Fatal(err)
	}
	wantUsed(t, w.Create(exposedSpec("copy_worker")), api.AllowOutbound)
}

func TestIsolationEndsWithTheStackAndItsVolumes(t *testing.T) {
	w := upgradedWorld(t)
	w.Put(&api.StoredStack{Meta: api.Meta{ID: "origin"}, Stack: "copy", Isolation: &api.StackIsolation{}})
	wantUsed(t, w.Create(exposedSpec("copy_web")), api.AllowPorts, api.AllowOutbound)
	wantUsed(t, w.Create(exposedSpec("copy_worker")), api.AllowPorts, api.AllowOutbound)
}

func TestRollbackDoesNotEndTheIsolation(t *testing.T) {
	w := upgradedWorld(t)
	web := w.Create(exposedSpec("copy_web"))
	w.Put(&api.StoredStack{Meta: api.Meta{ID: "origin"}, Stack: "copy", Isolation: &api.StackIsolation{}})
	if web = w.Change(web.ID, controltest.Image("web:2")); web.Previous != nil {
		t.Error("an automatic rollback would return to the spec without isolation")
	}
	controltest.WantError(t, w.RollBackTo(web.ID, "1"), errdefs.IsInvalidArgument, "would not be isolated")
	w.Change(web.ID, controltest.Image("web:3"))
	if err := w.RollBackTo(web.ID, "2"); err != nil {
		t.Fatal(err)
	}
	wantUsed(t, w.Service(web.ID))
}
