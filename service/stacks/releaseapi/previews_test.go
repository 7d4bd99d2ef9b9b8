package releaseapi_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/internal/test/historytest"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/service/stacks/releaseapi"
)

const day = 24 * time.Hour

func (w *world) preview(c *control.Control, name string) (api.StackPreview, error) {
	return releaseapi.BeginPreview(w.T.Context(), c, api.StackPreviewRequest{Of: "shop", Name: name})
}

func (w *world) mustPreview(c *control.Control, name string) api.StackPreview {
	w.T.Helper()
	p, err := w.preview(c, name)
	w.must(err)
	return p
}

// createIn creates a service in a stack on behalf of a token. The token is authenticated on every call, as it
// is for every API request.
func (w *world) createIn(token api.TokenRequest, stack, key string, tasks uint64) error {
	_, err := serviceapi.Create(w.T.Context(), w.WithToken(token), controltest.Spec(stack+"_"+key, controltest.InStack(stack), replicas(tasks)), "")
	return err
}

func deploys(stack string) api.TokenRequest {
	return api.TokenRequest{Role: access.Deploy, Stacks: []string{stack}}
}

func TestOnlyOwnerAllowsPreviewMore(t *testing.T) {
	w := newWorld(t)
	request := api.StackPreviewRequest{Of: "shop", Name: "pr-1", Allow: []api.Allowance{api.AllowPorts}}
	_, err := releaseapi.BeginPreview(t.Context(), w.LimitedTo("shop--*"), request)
	controltest.WantError(t, err, errdefs.IsPermissionDenied, "only the owner of stack shop")
	_, err = releaseapi.BeginPreview(t.Context(), w.LimitedTo("shop"), request)
	w.must(err)
	if p := w.mustPreview(w.LimitedTo("shop--*"), "pr-1"); !p.MayPublish() || p.MayJoin("shared") {
		t.Errorf("the next deployment is allowed %q", p.Allowed)
	}
}

func TestTokenOfStackDeploysItsPreviews(t *testing.T) {
	w := newWorld(t)
	controltest.WantError(t, w.createIn(deploys("shop"), "shop--pr-1", "web", 1), errdefs.IsPermissionDenied, "of stack shop--pr-1")
	_, err := w.preview(w.LimitedTo("blog"), "pr-1")
	controltest.WantError(t, err, errdefs.IsPermissionDenied, "of stack shop")

	w.mustPreview(w.LimitedTo("shop"), "pr-1")
	w.must(w.createIn(deploys("shop"), "shop--pr-1", "web", 20))
	controltest.WantError(t, w.createIn(deploys("shop"), "shop--pr-1", "db", 1), errdefs.IsFailedPrecondition, "tasks: 20 of 20 used")
	controltest.WantError(t, w.createIn(deploys("blog"), "shop--pr-1", "db", 0), errdefs.IsPermissionDenied, "of stack shop--pr-1")
	controltest.WantError(t, w.createIn(api.TokenRequest{Role: access.View, Stacks: []string{"shop"}}, "shop--pr-1", "db", 0), errdefs.IsPermissionDenied, "may not create")
	own := w.LimitedTo("shop")
	_, err = serviceapi.SetQuota(t.Context(), own, api.QuotaChange{Stack: "shop--pr-1", Tasks: new(100)})
	controltest.WantError(t, err, errdefs.IsPermissionDenied, "quota")
	controltest.WantError(t, serviceapi.RemoveQuota(t.Context(), own, "shop--pr-1"), errdefs.IsPermissionDenied, "quota")
	if mine, theirs := releaseapi.Previews(own), releaseapi.Previews(w.LimitedTo("blog")); len(mine) != 1 || len(theirs) != 0 {
		t.Errorf("its token sees %v, another %v", mine, theirs)
	}

	// A token that is limited to preview environments has no permissions in the parent stack.
	w.mustPreview(w.LimitedTo("shop--*"), "pr-2")
	controltest.WantError(t, w.createIn(deploys("shop--*"), "shop", "web", 1), errdefs.IsPermissionDenied, "of stack shop")

	if ended, err := releaseapi.Forget(t.Context(), own, "shop--pr-1"); err != nil || !ended {
		t.Fatalf("ended: %v, %v", ended, err)
	}
	_, err = serviceapi.Create(t.Context(), own, controltest.Spec("shop--pr-1_late", controltest.InStack("shop--pr-1"), replicas(0)), "")
	controltest.WantError(t, err, errdefs.IsFailedPrecondition, "preview shop--pr-1 has expired or was removed")
}

func TestPreviewTakesNoStackOver(t *testing.T) {
	w := newWorld(t)
	w.Create(controltest.Spec("shop--eu_web", controltest.InStack("shop--eu")))
	w.LimitedTo("shop--us") // Create a token for a stack that does not exist yet.
	for _, name := range []string{"eu", "us"} {
		_, err := w.preview(w.LimitedTo("shop"), name)
		controltest.WantError(t, err, errdefs.IsPermissionDenied, "it is the name of another stack")
	}
	_, err := w.preview(w.Control, "eu")
	controltest.WantError(t, err, errdefs.IsFailedPrecondition, "already exist and do not belong to a preview")
	w.mustPreview(w.Control, "a")
	_, err = releaseapi.BeginPreview(t.Context(), w.Control, api.StackPreviewRequest{Of: "shop--a", Name: "b"})
	controltest.WantError(t, err, errdefs.IsFailedPrecondition, "is itself a preview")
}

func TestBadPreviews(t *testing.T) {
	w := newWorld(t)
	for text, req := range map[string]api.StackPreviewRequest{
		`preview "PR_1"`:          {Of: "shop", Name: "PR_1"},
		`preview "a--b"`:          {Of: "shop", Name: "a--b"},
		`"a/b" is not`:            {Of: "a/b", Name: "a"},
		"at most 90 days":         {Of: "shop", Name: "a", TTL: 91 * day},
		"end with .shoal-preview": {Of: "shop", Name: "a", Volumes: []string{"shop--a_data"}},
		`volume "shop_data"`:      {Of: "shop", Name: "a", Volumes: []string{"shop_data"}},
	} {
		_, err := releaseapi.BeginPreview(t.Context(), w.Control, req)
		controltest.WantError(t, err, errdefs.IsInvalidArgument, text)
	}
}

func TestPreviewsAreBounded(t *testing.T) {
	w := newWorld(t)
	_, err := serviceapi.SetQuota(t.Context(), w.Control, api.QuotaChange{Stack: "shop", Tasks: new(5)})
	w.must(err)
	own := w.LimitedTo("shop")
	w.mustPreview(own, "a")
	w.mustPreview(own, "b")
	controltest.Race(20, func(i int) error { _, err := w.preview(own, fmt.Sprint("pr-", i)); return err })
	_, err = w.preview(own, "c")
	controltest.WantError(t, err, errdefs.IsFailedPrecondition, "stack shop already has 10 previews")

	w.must(w.createIn(deploys("shop"), "shop--a", "web", 3))
	controltest.WantError(t, w.createIn(deploys("shop"), "shop--b", "web", 3), errdefs.IsFailedPrecondition, "share the limits of its quota")
	w.must(w.createIn(deploys("shop"), "shop", "web", 5)) // Preview environments do not use up the parent stack's own quota.

	_, err = serviceapi.SetQuota(t.Context(), w.Control, api.QuotaChange{Stack: "shop--b", Tasks: new(8)})
	w.must(err)
	w.mustPreview(own, "b") // Deploying the preview environment again keeps the quota that the administrator has set.
	w.must(w.createIn(deploys("shop"), "shop--b", "web", 8))
}

// engineVolumes mocks a node's volumes. It maps each volume name to the stack named in the volume's label.
type engineVolumes map[string]string

func (e engineVolumes) InspectVolumes(_ context.Context, names []string, _ bool, _ ...string) api.VolumeAnswers {
	found := map[string]api.VolumeFacts{}
	for name, stack := range e {
		if slices.Contains(names, name) {
			found[name] = api.VolumeFacts{Exists: true, Labels: map[string]string{api.StackLabel: stack}}
		}
	}
	return api.VolumeAnswers{"node1": {Volumes: found}}
}

func (e engineVolumes) RunVolumeJob(_ context.Context, _ string, job api.VolumeJob, _ func(uint64)) (api.JobResult, error) {
	delete(e, job.Volumes[0].Name)
	return api.JobResult{}, nil
}

func TestPreviewEnds(t *testing.T) {
	w := newWorld(t)
	volumes := engineVolumes{"shop--a_data.shoal-preview": "shop--a", "shop--a_x_data.shoal-preview": "shop--a_x", "shop_data": "shop"}
	w.Volumes = volumes
	collect := func(after time.Duration) (previews int) {
		w.now = w.now.Add(after)
		for range 3 {
			releaseapi.CollectPreviews(t.Context(), w.Control)
		}
		return w.View().StackPreviews.Len()
	}
	w.set("web")
	_, err := releaseapi.BeginPreview(t.Context(), w.Control, api.StackPreviewRequest{Of: "shop", Name: "a", TTL: 2 * day, Volumes: []string{"shop--a_data.shoal-preview", "shop--a_x_data.shoal-preview"}})
	w.must(err)
	w.CreateNetwork(controltest.Overlay("shop--a_net", func(r *network.CreateRequest) { r.Labels = map[string]string{api.StackLabel: "shop--a"} }))
	w.Create(controltest.Spec("shop--a_web", controltest.InStack("shop--a"), controltest.OnNetworks("shop--a_net"), w.secret("shop--a_key", "shop--a", "x")))
	w.must(historytest.Confirm(t.Context(), w.Control, "shop--a", nil))
	w.mustPreview(w.Control, "empty")

	if n := collect(day); n != 1 {
		t.Fatalf("%d previews after a day", n)
	}
	if p := w.mustPreview(w.Control, "a"); !p.Until.Equal(w.now.Add(2 * day)) {
		t.Errorf("renewed until %s", p.Until)
	}
	if collect(2*day-time.Second) != 1 || collect(time.Second) != 0 {
		t.Fatal("the command did not finish at its time")
	}
	v := w.View()
	if _, net := v.Networks.One(store.ByName, "shop--a_net"); net || v.Secrets.Len()+v.Configs.Len()+v.Chunks.Len()+v.Releases.Len()+v.Quotas.Len() > 0 || v.Services.Len() != 1 || w.named("web") == nil {
		t.Error("something of it is left, or the real stack is not")
	}
	if _, left := volumes["shop--a_data.shoal-preview"]; left || len(volumes) != 2 {
		t.Errorf("volumes: %v", volumes)
	}
}

func TestExpiredPreviewStopsDependentsFirst(t *testing.T) {
	w := newWorld(t)
	w.set("web")
	preview := w.mustPreview(w.Control, "a")
	for _, name := range []string{"shop--a_db", "shop--a_worker"} {
		w.Create(controltest.Spec(name, controltest.InStack("shop--a")))
	}
	after := map[string][]api.Dependency{"shop--a_worker": {{Service: "shop--a_db"}}}
	w.must(historytest.Confirm(t.Context(), w.Control, "shop--a", after))
	worker, _ := w.View().Services.One(store.ByName, "shop--a_worker")
	task := &api.Task{Meta: api.Meta{ID: "task"}, ServiceID: worker.ID, Revision: worker.Revision, NodeID: "host"}
	task.DesiredState, task.Status.State = swarm.TaskStateRunning, swarm.TaskStateRunning
	w.Put(&api.Node{Meta: api.Meta{ID: "host"}, Status: swarm.NodeStatus{State: swarm.NodeStateReady}})
	w.Put(task)
	collect := func() (left []string) {
		for range 3 {
			releaseapi.CollectPreviews(t.Context(), w.Control)
		}
		for s := range w.View().Services.By(store.ByStack, "shop--a") {
			left = append(left, s.Spec.Name)
		}
		return left
	}

	w.now = preview.Until
	if left := collect(); !slices.Equal(left, []string{"shop--a_db"}) {
		t.Fatalf("while the worker runs, the services are %v", left)
	}
	stored, _ := w.View().Tasks.Get(task.ID)
	exited := api.Clone(stored)
	exited.Status.State = swarm.TaskStateShutdown
	w.Put(exited)
	if left := collect(); len(left) > 0 {
		t.Fatalf("after the worker's exit, the services are %v", left)
	}
}

// TestPreviewSparesVolumesOfEarlierStack checks that removing a preview environment keeps the volumes of an
// earlier stack with the same name, even if a service of the preview environment has mounted these volumes.
func TestPreviewSparesVolumesOfEarlierStack(t *testing.T) {
	w := newWorld(t)
	volumes := engineVolumes{"shop--eu_data": "shop--eu", "shop--eu_data.shoal-preview": "shop--eu"}
	w.Volumes = volumes
	w.mustPreview(w.Control, "eu")
	labels := map[string]string{api.StackLabel: "shop--eu"}
	id := controltest.MustCreate(t, w.Control, controltest.Spec("shop--eu_db", controltest.InStack("shop--eu"), func(s *swarm.ServiceSpec) {
		s.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64(2))} // The volumes get no home node.
		for name := range volumes {
			box := s.TaskTemplate.ContainerSpec
			box.Mounts = append(box.Mounts, mount.Mount{Type: mount.TypeVolume, Source: name, Target: "/" + name, VolumeOptions: &mount.VolumeOptions{Labels: labels}})
		}
	}))
	w.Put(&api.Task{Meta: api.Meta{ID: api.NewID()}, ServiceID: id, Slot: 1})
	w.Put(&api.Volume{Meta: api.Meta{ID: api.NewID()}, Name: "shop--eu_homed", Labels: labels, State: api.VolumeReady, Home: "node1"})
	w.endPreview("shop--eu")
	if _, stays := volumes["shop--eu_data"]; !stays || len(volumes) != 1 {
		t.Errorf("volumes: %v", volumes)
	}
	if vol, ok := w.View().Volumes.One(store.ByName, "shop--eu_homed"); !ok || vol.State != api.VolumeReady {
		t.Errorf("the one with a home: %+v", vol)
	}
}

func TestPreviewRemovesOnlyItsOwnWrittenFiles(t *testing.T) {
	w := newWorld(t)
	w.mustPreview(w.Control, "eu")
	p, _ := w.View().StackPreviews.One(store.ByName, "shop--eu")
	want := map[string]api.VolumeState{}
	for previewID, state := range map[string]api.VolumeState{p.ID: api.VolumeRemoving, "": api.VolumeReady} {
		m := api.ProjectMount{Source: "./site", Preview: previewID}
		vol := &api.Volume{Meta: api.Meta{ID: api.NewID()}, Name: api.ProjectFilesName(p.Stack, m), Home: "node1"}
		vol.Labels = map[string]string{api.StackLabel: p.Stack, api.ProjectPathLabel: m.Source}
		vol.Files.Folder = api.ProjectFolder(p.Stack, "", m)
		w.Put(vol)
		want[vol.Name] = state
	}
	_, err := releaseapi.Forget(t.Context(), w.Control, p.Stack)
	w.must(err)
	releaseapi.CollectPreviews(t.Context(), w.Control)
	for vol := range w.View().Volumes.All() {
		if vol.State != want[vol.Name] {
			t.Errorf("volume %s has the state %q", vol.Name, vol.State)
		}
	}
}

// TestNewLeaderEndsPreview checks that a new leader removes an expired preview environment using only the
// data in the store.
func TestNewLeaderEndsPreview(t *testing.T) {
	w := newWorld(t)
	w.mustPreview(w.Control, "a")
	w.Create(controltest.Spec("shop--a_web", controltest.InStack("shop--a")))
	w.now = w.now.Add(7 * day)
	w.lead(releaseapi.Run, func() bool { return w.View().Services.Len()+w.View().StackPreviews.Len() == 0 })
}

// TestPreviewInUseEnds checks that a preview environment is removed even if a service of another stack is
// attached to its network.
func TestPreviewInUseEnds(t *testing.T) {
	w := newWorld(t)
	w.mustPreview(w.Control, "a")
	w.CreateNetwork(controltest.Overlay("shop--a_net", func(r *network.CreateRequest) { r.Labels = map[string]string{api.StackLabel: "shop--a"} }))
	w.set("web", controltest.OnNetworks("shop--a_net"))
	_, err := releaseapi.Forget(t.Context(), w.Control, "shop--a")
	w.must(err)
	if releaseapi.CollectPreviews(t.Context(), w.Control); !w.mustPreview(w.Control, "a").Ending {
		t.Error("it was renewed while it is being removed")
	}
	w.now = w.now.Add(10 * time.Minute)
	if releaseapi.CollectPreviews(t.Context(), w.Control); w.View().StackPreviews.Len() > 0 {
		t.Error("it stays")
	}
}

// TestQuotaOfAdministratorOutlastsPreview checks that a quota set by an administrator is kept when a preview
// environment with the same name is removed. Otherwise a token could get rid of its stack's quota by turning
// the stack into a preview environment.
func TestQuotaOfAdministratorOutlastsPreview(t *testing.T) {
	w := newWorld(t)
	_, err := serviceapi.SetQuota(t.Context(), w.Control, api.QuotaChange{Stack: "shop--eu", Tasks: new(2)})
	w.must(err)
	w.mustPreview(w.LimitedTo("shop--eu"), "eu")
	w.endPreview("shop--eu")
	controltest.WantError(t, w.createIn(deploys("shop--eu"), "shop--eu", "web", 3), errdefs.IsFailedPrecondition, "quota")
}

func (w *world) endPreview(stack string) {
	w.T.Helper()
	_, err := releaseapi.Forget(w.T.Context(), w.Control, stack)
	w.must(err)
	if releaseapi.CollectPreviews(w.T.Context(), w.Control); w.View().StackPreviews.Len() > 0 {
		w.T.Fatal("the preview stays")
	}
}

func TestQuotaBeforeFirstDeployment(t *testing.T) {
	w := newWorld(t)
	_, err := serviceapi.SetQuota(t.Context(), w.Control, api.QuotaChange{Stack: "shop--a", Tasks: new(50)})
	w.must(err)
	w.mustPreview(w.LimitedTo("shop"), "a")
	w.must(w.createIn(deploys("shop"), "shop--a", "web", 50))
}

func TestHooksAndGitEndWithPreview(t *testing.T) {
	w := newWorld(t)
	w.mustPreview(w.Control, "a")
	for _, stack := range []string{"shop", "shop--a"} {
		w.Put(&api.Hook{Meta: api.Meta{ID: api.NewID()}, HookSpec: api.HookSpec{Name: stack, Stack: stack}})
		w.Put(&api.GitStack{Meta: api.Meta{ID: api.NewID()}, GitSpec: api.GitSpec{Stack: stack}})
	}
	w.endPreview("shop--a")
	v := w.View()
	_, hook := v.Hooks.One(store.ByName, "shop")
	_, git := v.GitStacks.One(store.ByName, "shop")
	if !hook || !git || v.Hooks.Len()+v.GitStacks.Len() != 2 {
		t.Errorf("%d hooks and %d repositories are left; those of the real stack: %v, %v", v.Hooks.Len(), v.GitStacks.Len(), hook, git)
	}
}
