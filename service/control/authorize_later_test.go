package control_test

import (
	"errors"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/service/secrets"
)

// TestVolumeOfStackToCome covers a volume name that could belong to stack shop_b, for which a token exists
// but which has no services yet.
func TestVolumeOfStackToCome(t *testing.T) {
	w := controltest.New(t)
	shop := w.LimitedTo("shop")
	w.LimitedTo("shop_b")
	if _, err := serviceapi.Create(t.Context(), shop, controltest.Spec("shop_web", controltest.InStack("shop"), func(s *swarm.ServiceSpec) {
		s.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{{
			Type: "volume", Source: "shop_b_data", Target: "/d",
			VolumeOptions: &mount.VolumeOptions{Labels: map[string]string{api.StackLabel: "shop"}},
		}}
	}), ""); err == nil {
		t.Error("shop gets the volume that shop_b will have")
	}
}

// TestNewDataKeepsName checks that a secret can get new data even if its name would now belong to another stack.
func TestNewDataKeepsName(t *testing.T) {
	w := controltest.New(t)
	shop := w.LimitedTo("shop")
	key := func(name string) swarm.SecretSpec {
		return swarm.SecretSpec{Annotations: swarm.Annotations{Name: name, Labels: map[string]string{api.StackLabel: "shop"}}, Data: []byte("one")}
	}
	if _, err := secrets.CreateSecret(t.Context(), shop, key("shop_b_key")); err != nil {
		t.Fatal(err)
	}
	w.LimitedTo("shop_b")
	if _, err := secrets.Replace(t.Context(), shop, api.KindSecret, "shop_b_key", swarm.ConfigSpec{Data: []byte("two")}, secrets.MoveAll); err != nil {
		t.Error(err)
	}
	if _, err := secrets.CreateSecret(t.Context(), shop, key("shop_b_other")); !errdefs.IsPermissionDenied(err) {
		t.Errorf("shop takes a name of shop_b: %v", err)
	}
}

// TestNewVersionWaitsForRegistry checks that a canary is only aborted for missing permissions, and not
// because the registry is unavailable.
func TestNewVersionWaitsForRegistry(t *testing.T) {
	w, f := controltest.NewPolicyWorld(t)
	web := w.Create(controltest.Spec("shop_web", controltest.InStack("shop"), controltest.Image("acme/web:1")))
	id := controltest.MustCreate(t, root(w), controltest.Spec("shop_web-new", canaryOf("shop_web"), controltest.Image("acme/web:2")))
	w.PutTask(id, swarm.TaskStateRunning)
	w.Policy("signed", api.PolicySpec{Signers: api.Signers{Keys: []string{f.Public(t)}}})
	f.Away = errors.New("registry away")
	w.Canaries = silentNodes{}
	w.Now = func() time.Time { return time.Now().Add(time.Hour) }
	err := serviceapi.FollowCanary(t.Context(), w.Control, w.View(), w.Service(web.ID), w.Service(id), &serviceapi.Trial{})
	if _, ok := w.View().Services.Get(id); !ok {
		t.Errorf("the new version was removed: %v, %+v", err, w.Service(web.ID).UpdateStatus)
	}
}

// TestPolicyOfClients checks that a canary that receives the clients of another stack's service must satisfy
// the policies of that stack.
func TestPolicyOfClients(t *testing.T) {
	w, _ := controltest.NewPolicyWorld(t)
	w.Policy("ours", api.PolicySpec{Registries: []string{"ghcr.io"}, Stacks: []string{"prod"}})
	both := w.WithToken(api.TokenRequest{Role: access.Deploy, Stacks: []string{"dev", "prod"}})
	controltest.MustCreate(t, both, controltest.Spec("prod_web", controltest.InStack("prod"), controltest.Image("ghcr.io/good")))
	if _, err := serviceapi.Create(t.Context(), both, controltest.Spec("dev_x", controltest.InStack("dev", api.CanaryOfLabel, "prod_web", api.CanaryLabel, "100%"), controltest.Image("evil.example/x")), ""); err == nil {
		t.Error("all clients of prod_web get an image that policy ours refuses")
	}
}

// TestScopeStays checks that an unrelated change by an administrator does not widen the scope of the names in
// a service.
func TestScopeStays(t *testing.T) {
	w, _ := newNames(t)
	id := controltest.MustCreate(t, w.LimitedTo("shop"), controltest.Spec("shop_web", controltest.InStack("shop"), controltest.Joining("public"), withHostname("mail.example.com")))
	if err := w.ChangeAs(root(w), id, func(s *swarm.ServiceSpec) {
		s.TaskTemplate.Resources = &swarm.ResourceRequirements{Limits: &swarm.Limit{MemoryBytes: 1 << 30}}
	}); err != nil {
		t.Fatal(err)
	}
	if w.Service(id).Scope() == nil {
		t.Error("root limited its memory: now it answers mail.example.com to all stacks")
	}
}

// TestOwnerReplacesSharedSecret checks that services of another stack that are allowed to use a secret get
// its new data.
func TestOwnerReplacesSharedSecret(t *testing.T) {
	w := controltest.New(t)
	shop, blog := w.LimitedTo("shop"), w.LimitedTo("blog", "secret:key")
	c := controltest.Config("key", []byte("one"))
	c.Labels = map[string]string{api.StackLabel: "shop"}
	id, err := secrets.CreateFile(t.Context(), shop, api.KindSecret, c)
	if err != nil {
		t.Fatal(err)
	}
	web := controltest.MustCreate(t, blog, controltest.Spec("blog_web", controltest.InStack("blog"), func(s *swarm.ServiceSpec) {
		s.TaskTemplate.ContainerSpec.Secrets = []*swarm.SecretReference{{SecretID: id, SecretName: "key", File: &swarm.SecretReferenceFileTarget{Name: "k", Mode: 0o444}}}
	}))
	before := w.Service(web)
	if _, err := secrets.Replace(t.Context(), shop, api.KindSecret, "key", swarm.ConfigSpec{Data: []byte("two")}, secrets.MoveAll); err != nil {
		t.Fatal(err)
	}
	after, other := w.Service(web), api.Clone(before)
	other.Revision = after.Revision
	credentials := api.Clone(after)
	credentials.RegistryAuth = secret.New("other")
	for what, c := range map[string]struct {
		is   *api.Service
		want bool
	}{"new data": {after, true}, "new tasks with the same spec": {other, false}, "also other credentials": {credentials, false}} {
		if got := shop.OnlyNewData(w.View(), before, c.is); got != c.want {
			t.Errorf("%s: %v", what, got)
		}
	}
}

// TestNoReturnToHostOfOthers checks that an automatic rollback does not reclaim a domain that another stack
// serves by now.
func TestNoReturnToHostOfOthers(t *testing.T) {
	w := controltest.New(t)
	shop, blog := w.LimitedTo("shop"), w.LimitedTo("blog")
	id := controltest.MustCreate(t, shop, controltest.Spec("shop_web", controltest.InStack("shop", api.HTTPLabel, "a.example.com/login")))
	if err := w.ChangeAs(shop, id, func(s *swarm.ServiceSpec) { delete(s.Labels, api.HTTPLabel) }); err != nil {
		t.Fatal(err)
	}
	if err := w.MayRollBack(w.View(), w.Service(id)); err != nil {
		t.Errorf("while the host is free: %v", err)
	}
	controltest.MustCreate(t, blog, controltest.Spec("blog_web", controltest.InStack("blog", api.HTTPLabel, "a.example.com")))
	controltest.WantError(t, w.MayRollBack(w.View(), w.Service(id)), errdefs.IsPermissionDenied, "the previous version may not give service shop_web routes for a host that service blog_web already serves")
}
