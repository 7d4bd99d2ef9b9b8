package volumeapi_test

import (
	"encoding/json"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/audit"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/service/volumes/volumeapi"
)

func of(stack string) string { return api.StackLabel + "=" + stack }

// twoStacks returns a cluster with the stacks shop and blog, each of which has a volume.
func twoStacks(t *testing.T) *world {
	w := newWorld(t)
	w.Create(controltest.Spec("blog_secret", controltest.InStack("blog"), mounts("blog_data", of("blog"), "shoal.copies=2")))
	w.Create(controltest.Spec("shop_db", controltest.InStack("shop"), mounts("shop_data", of("shop"))))
	w.follow()
	return w
}

func lacks(t *testing.T, what string, value any, texts ...string) {
	t.Helper()
	all, err := json.Marshal(value)
	if err != nil {
		t.Fatal(err)
	}
	for _, text := range texts {
		if strings.Contains(string(all), text) {
			t.Errorf("%s shows %q: %s", what, text, all)
		}
	}
}

func TestTokenSeesItsStack(t *testing.T) {
	w := twoStacks(t)
	shop := w.LimitedTo("shop")
	if all := volumeapi.List(t.Context(), shop, true); len(all) != 1 || all[0].Name != "shop_data" || all[0].Node != "n1" {
		t.Errorf("list: %+v", all)
	}
	_, err := volumeapi.Get(t.Context(), shop, "blog_data", true)
	controltest.WantError(t, err, errdefs.IsNotFound, "blog_data not found")
	controltest.WantError(t, volumeapi.Cancel(t.Context(), shop, "blog_data"), errdefs.IsNotFound, "blog_data not found")
	_, err = volumeapi.Move(t.Context(), shop, api.VolumeMove{Names: []string{"blog_data"}})
	controltest.WantError(t, err, errdefs.IsNotFound, "blog_data not found")

	w.Create(controltest.Spec("blog_secret2", controltest.InStack("blog"), mounts("blog_cache"), replicas(2)))
	for _, name := range []string{"blog_data", "blog_cache"} {
		spec := controltest.Spec("shop_web", controltest.InStack("shop"), mounts(name, of("shop"), "shoal.home=true"))
		previews, err := serviceapi.Preview(t.Context(), shop, []api.PreviewRequest{{Spec: spec}})
		if err != nil || previews[0].Refused == "" {
			t.Fatalf("preview with %s: %+v, %v", name, previews, err)
		}
		// The token's name is random and could contain the node's name by chance.
		previews[0].Refused = strings.ReplaceAll(previews[0].Refused, shop.Caller().Name, "NAME")
		lacks(t, "a preview", previews, "blog_secret", "n1")
	}
}

func TestMoveAndCancelNeedTheRightToUpdateServices(t *testing.T) {
	w := twoStacks(t)
	operatorOf := func(stack string) *control.Control {
		role := api.Role{Name: stack + "-operator", Rules: []api.Rule{
			{Verbs: []string{"read"}, Kinds: []string{"*"}},
			{Verbs: []string{"update"}, Kinds: []string{"node"}},
			{Verbs: []string{"update"}, Kinds: []string{"service"}, Stacks: []string{stack}},
		}}
		if err := clusterapi.SetRole(t.Context(), w.Control, role); err != nil {
			t.Fatal(err)
		}
		return w.WithToken(api.TokenRequest{Role: role.Name})
	}
	shop, blog := operatorOf("shop"), operatorOf("blog")
	move := api.VolumeMove{Names: []string{"shop_data"}, Node: "n2"}
	const refusal = "may not update service volume shop_data of stack shop"

	_, err := volumeapi.Move(t.Context(), blog, move)
	controltest.WantError(t, err, errdefs.IsPermissionDenied, refusal)
	if _, err := volumeapi.Move(t.Context(), shop, move); err != nil {
		t.Fatal(err)
	}
	controltest.WantError(t, volumeapi.Cancel(t.Context(), blog, "shop_data"), errdefs.IsPermissionDenied, refusal)
	if err := volumeapi.Cancel(t.Context(), shop, "shop_data"); err != nil {
		t.Fatal(err)
	}
}

func TestTokenUsesVolumeOfOtherStack(t *testing.T) {
	w := twoStacks(t)
	before := w.volume("blog_data").Labels
	app := w.LimitedTo("app", "volume:blog_data")
	id := controltest.MustCreate(t, app, controltest.Spec("app_dump", controltest.InStack("app"), mounts("blog_data", of("app"), "shoal.copies=1", "shoal.copies.failover=0s")))
	controltest.MustCreate(t, app, controltest.Spec("app_web", controltest.InStack("app"), mounts("blog_data"), replicas(2)))
	if w.follow(); !maps.Equal(w.volume("blog_data").Labels, before) {
		t.Errorf("labels: %v, want %v", w.volume("blog_data").Labels, before)
	}
	// The token's labels do not contradict those of the owner either.
	w.Create(controltest.Spec("blog_cron", controltest.InStack("blog"), mounts("blog_data", of("blog"), "shoal.copies=3"), onlyReads))
	warnings := serviceapi.Warnings(t.Context(), app, id)
	if !strings.Contains(strings.Join(warnings, "\n"), "a service of another stack") {
		t.Errorf("warnings: %q", warnings)
	}
	lacks(t, "a warning", warnings, "blog_secret")
	for _, name := range []string{"app_dump", "app_web"} {
		lacks(t, "the list", volumeapi.List(t.Context(), app, false), "blog_data")
		if err := serviceapi.Remove(t.Context(), app, name); err != nil {
			t.Fatal(err)
		}
	}
}

// TestTokenAndRemovedStack tests a token for stack shop after stack shop_b was removed and only its volume is
// left. The object names of shop_b look as if they belonged to stack shop.
func TestTokenAndRemovedStack(t *testing.T) {
	w := newWorld(t)
	w.Create(controltest.Spec("shop_b_db", controltest.InStack("shop_b"), mounts("shop_b_data", of("shop_b"))))
	w.follow()
	if err := serviceapi.Remove(t.Context(), w.Control, "shop_b_db"); err != nil {
		t.Fatal(err)
	}
	_, err := serviceapi.Create(t.Context(), w.LimitedTo("shop"), controltest.Spec("shop_db", controltest.InStack("shop"), mounts("shop_b_data", of("shop"))), "")
	controltest.WantError(t, err, errdefs.IsPermissionDenied, "shop_b_data")
}

func TestTokenLabelsItsOwnVolume(t *testing.T) {
	w := newWorld(t)
	shop := w.LimitedTo("shop")
	id := controltest.MustCreate(t, shop, controltest.Spec("shop_db", controltest.InStack("shop"), mounts("shop_data")))
	w.follow()
	for _, copies := range []string{"2", "3"} {
		if err := w.ChangeAs(shop, id, func(s *swarm.ServiceSpec) { unmounted(s); mounts("shop_data", of("shop"), "shoal.copies="+copies)(s) }); err != nil {
			t.Fatal(err)
		}
		if w.follow(); w.volume("shop_data").Labels[api.CopiesLabel] != copies {
			t.Errorf("labels: %v, want %s copies", w.volume("shop_data").Labels, copies)
		}
	}
}

func TestNoSecretIsShown(t *testing.T) {
	w := newWorld(t)
	service("db", mounts("data"))(w)
	r := api.BackupRequest{Force: true, BackupPlan: api.BackupPlan{Passphrase: secret.New("hush-passphrase"), Every: time.Hour, Target: api.BackupTarget{
		URL: "s3://bucket/dir", SSHKey: secret.New("hush-key"), S3AccessKey: "hush-access", S3SecretKey: secret.New("hush-secret"), S3Token: secret.New("hush-token"),
	}}}
	w.editVolume("data", func(v *api.Volume) { v.Backup = &api.VolumeBackup{Plan: r.BackupPlan} })
	for _, begin := range []func() (api.Started, error){
		func() (api.Started, error) { return volumeapi.BackUp(t.Context(), w.Control, "data", r) },
		func() (api.Started, error) { return volumeapi.Restore(t.Context(), w.Control, "data", r) },
		func() (api.Started, error) { return volumeapi.Restore(t.Context(), w.Control, "new", r) },
	} {
		started, err := begin()
		if err != nil {
			t.Fatal(err)
		}
		lacks(t, "a status", []any{started, volumeapi.List(t.Context(), w.Control, true), volumeapi.In(w.View())}, "hush")
		if err := volumeapi.Cancel(t.Context(), w.Control, started.Volumes[0]); err != nil {
			t.Fatal(err)
		}
	}
	lines, _, err := w.AuditLog(audit.Query{})
	var log string
	for _, l := range lines {
		log += string(l.JSON)
	}
	if err != nil || !strings.Contains(log, "backup s3://bucket/dir") || strings.Contains(log, "hush") {
		t.Errorf("audit log: %s, %v", log, err)
	}
}
