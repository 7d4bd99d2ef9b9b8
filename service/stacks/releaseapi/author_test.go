package releaseapi_test

import (
	"strings"
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/service/stacks/releaseapi"
)

// mounting returns an option that gives a service one volume, labeled as in a stack file of the stack "shop",
// and an image from a registry named after the volume. A volume name such as shop_b_data is ambiguous,
// because it could also belong to a stack named shop_b.
func mounting(volume string) func(*swarm.ServiceSpec) {
	return func(s *swarm.ServiceSpec) {
		s.TaskTemplate.ContainerSpec.Image = strings.ReplaceAll(volume, "_", "-") + ".test/app"
		options := &mount.VolumeOptions{Labels: map[string]string{api.StackLabel: "shop", "shoal.home": "false"}}
		s.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{{Type: mount.TypeVolume, Source: volume, Target: "/d", VolumeOptions: options}}
	}
}

func isLimited(s *api.Service) bool {
	return !s.Scope().Owns("shop_b") && s.Requester.HasGuardedImages()
}

func TestRollbackKeepsLimitsOfAuthor(t *testing.T) {
	stackRollback := func(w *world, by *control.Control) error {
		_, err := releaseapi.RollBack(w.T.Context(), by, "shop", releaseapi.RollbackStep{To: 1, Kind: api.KindService, Name: "shop_web"})
		return err
	}
	serviceRollback := func(to string) func(*world, *control.Control) error {
		return func(w *world, by *control.Control) error {
			s := w.named("web")
			return serviceapi.Update(w.T.Context(), by, s.ID, serviceapi.UpdateRequest{Version: s.Version, Rollback: true, To: to})
		}
	}
	ways := map[string]func(*world, *control.Control) error{
		"stack rollback": stackRollback,
		"stack rollback of a removed service": func(w *world, by *control.Control) error {
			w.remove("web")
			return stackRollback(w, by)
		},
		"service rollback":      serviceRollback(""),
		"service rollback --to": serviceRollback("1"),
	}
	callers := map[string]api.TokenRequest{
		"admin":      {Role: access.Admin},
		"deploy":     {Role: access.Deploy},
		"two stacks": {Role: access.Deploy, Stacks: []string{"shop", "shop_b"}},
	}
	for way, rollBack := range ways {
		for who, token := range callers {
			t.Run(way+"/"+who, func(t *testing.T) {
				w := newWorld(t)
				w.deploy(ok, func() {
					controltest.MustCreate(t, w.LimitedTo("shop"), controltest.Spec("shop_web", controltest.InStack("shop"), mounting("shop_b_data")))
				})
				w.deploy(ok, func() {
					w.must(w.ChangeAs(w.WithToken(callers["admin"]), w.named("web").ID, mounting("shop_data")))
				})
				if w.named("web").Scope() != nil {
					t.Fatal("the administrator's spec is limited")
				}
				w.must(rollBack(w, w.WithToken(token)))
				if s := w.named("web"); s.Spec.TaskTemplate.ContainerSpec.Mounts[0].Source != "shop_b_data" || !isLimited(s) {
					t.Errorf("mounts %v, with requester %+v", s.Spec.TaskTemplate.ContainerSpec.Mounts, s.Requester)
				}
			})
		}
	}
}

func TestRollbackGivesNoRightsOfAuthor(t *testing.T) {
	w := newWorld(t)
	admin, shop := w.WithToken(api.TokenRequest{Role: access.Admin}), w.LimitedTo("shop")
	w.deploy(ok, func() { controltest.MustCreate(t, admin, controltest.Spec("shop_web", controltest.InStack("shop"))) })
	w.deployImage(ok, "web:2")
	_, err := releaseapi.RollBack(t.Context(), shop, "shop", releaseapi.RollbackStep{To: 1, Kind: api.KindService, Name: "shop_web"})
	w.must(err)
	if by := w.named("web").Requester; by.ID != shop.Caller().ID || by.Scope == nil {
		t.Errorf("requester %+v", by)
	}
}

func TestPromotionKeepsLimitsOfAuthor(t *testing.T) {
	w := newWorld(t)
	w.set("web")
	canary := controltest.InStack("shop", api.CanaryOfLabel, "shop_web", api.CanaryLabel, "0%")
	controltest.MustCreate(t, w.LimitedTo("shop"), controltest.Spec("shop_web-canary", canary, mounting("shop_b_data")))
	w.must(serviceapi.Promote(t.Context(), w.WithToken(api.TokenRequest{Role: access.Admin}), "shop_web", "shop_web-canary"))
	if s := w.named("web"); len(s.Spec.TaskTemplate.ContainerSpec.Mounts) != 1 || !isLimited(s) {
		t.Errorf("mounts %v, with requester %+v", s.Spec.TaskTemplate.ContainerSpec.Mounts, s.Requester)
	}
}

func TestRollbackToRevisionTakesLaterPrivilegesAway(t *testing.T) {
	w := newWorld(t)
	cl := api.Clone(w.View().Cluster())
	cl.Spec.Labels = map[string]string{api.SettingPrefix + "allow-privileged": "true"}
	w.Put(cl)
	w.Upgraded("node1", true)
	id := controltest.MustCreate(t, w.LimitedTo("shop"), controltest.Spec("shop_web", controltest.InStack("shop"), controltest.Image("theirs")))
	first := w.named("web").Revision
	w.set("web", controltest.Image("ours"), label(api.PrivilegedLabel, "true"))
	w.must(w.RollBackTo(id, "1"))
	if s := w.named("web"); s.Settings().Privileged || s.Revision != first {
		t.Errorf("image %s has the labels %v", w.image(), s.Spec.Labels)
	}
}

func TestLaterChangesKeepGuardOfAuthor(t *testing.T) {
	w := newWorld(t)
	admin := w.WithToken(api.TokenRequest{Role: access.Admin})
	id := controltest.MustCreate(t, w.LimitedTo("shop"), controltest.Spec("shop_web", controltest.InStack("shop"), mounting("shop_b_data")))
	for _, value := range []string{"first", "second"} {
		w.must(w.ChangeAs(admin, id, label("note", value)))
		if s := w.named("web"); !isLimited(s) {
			t.Errorf("after the %s change: requester %+v", value, s.Requester)
		}
	}
}
