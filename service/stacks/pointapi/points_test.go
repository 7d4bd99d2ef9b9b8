package pointapi

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/records/deployments"
	"github.com/shoal-cluster/shoal/service/records/releases"
	"github.com/shoal-cluster/shoal/service/volumes"
)

// world has the stack shop, whose deployment "d" is in progress, and one node that answers as the test says.
type world struct {
	*controltest.World
	t     *testing.T
	bytes uint64
	// refusal is the node's error for backups. held is what it lists.
	refusal error
	held    []api.NodePoint
	// isConnecting makes the next job fail, as after a change of the leader.
	isConnecting bool
}

func newWorld(t *testing.T) *world {
	w := &world{World: controltest.New(t), t: t, bytes: 1000}
	w.Volumes = w
	w.Upgraded("node1", true)
	w.service("shop", "db", "shop_data")
	w.release(1, api.ReleaseSucceeded)
	w.Put(&api.StoredDeployment{Meta: api.Meta{ID: api.NewID()}, Status: api.DeploymentStatus{ID: "d", Stack: "shop", Phase: api.DeploymentRunning}})
	return w
}

func (w *world) InspectVolumes(_ context.Context, names []string, _ bool, _ ...string) api.VolumeAnswers {
	answer := api.NodeVolumes{Volumes: map[string]api.VolumeFacts{}, Free: 1 << 40}
	for _, name := range names {
		if name != share.Source {
			answer.Volumes[name] = api.VolumeFacts{Exists: true, HasData: true, Bytes: &w.bytes}
		}
	}
	return api.VolumeAnswers{"node1": answer}
}

func (w *world) RunVolumeJob(_ context.Context, _ string, job api.VolumeJob, _ func(uint64)) (api.JobResult, error) {
	if w.isConnecting {
		w.isConnecting = false
		return api.JobResult{}, errdefs.ErrUnavailable
	}
	if job.Kind == api.JobListPoints {
		return api.JobResult{Points: w.held}, nil
	}
	r := api.JobResult{Snapshots: []api.VolumeSnapshot{{}}}
	for _, with := range job.With {
		r.With = append(r.With, api.MemberResult{Name: with.Volume.Name})
	}
	return r, w.refusal
}

// service creates a service that writes volumes, each written as NAME or NAME,LABEL=VALUE. They have their data on node1.
func (w *world) service(stack, key string, names ...string) {
	w.Create(controltest.Spec(stack+"_"+key, controltest.InStack(stack), func(s *swarm.ServiceSpec) {
		for i, text := range names {
			name, setting, _ := strings.Cut(text, ",")
			labels := map[string]string{api.HomeLabel: "true"}
			if label, value, isSet := strings.Cut(setting, "="); isSet {
				labels[label] = value
			}
			m := mount.Mount{Type: mount.TypeVolume, Source: name, Target: fmt.Sprint("/", i), VolumeOptions: &mount.VolumeOptions{Labels: labels}}
			s.TaskTemplate.ContainerSpec.Mounts = append(s.TaskTemplate.ContainerSpec.Mounts, m)
		}
	}))
	for _, u := range volumes.NewSurvey(w.View()).Volumes {
		u.Follow()
		v := api.Clone(u.Volume)
		if v.ID == "" {
			v.ID = api.NewID()
		}
		v.State, v.Home, v.Created = api.VolumeReady, "node1", true
		w.Put(v)
	}
}

func (w *world) release(number uint64, result api.ReleaseResult) {
	w.record(api.Release{Number: number, Result: result})
}

// record stores a release, with the ID "r" and its number.
func (w *world) record(r api.Release) {
	w.t.Helper()
	r.ID = fmt.Sprint("r", r.Number)
	if r.RollbackTo != 0 {
		r.Type = api.ReleaseOfRollback
	}
	stored := &api.StoredRelease{Meta: api.Meta{ID: api.NewID()}, Stack: "shop", Release: r}
	if err := w.Store.Update(w.t.Context(), func(tx *store.Tx) error { return releases.Put(tx, stored) }); err != nil {
		w.t.Fatal(err)
	}
}

// point stores a complete point of a release, with the ID "p" and the release's number.
func (w *world) point(release uint64) *api.RestorePoint {
	id := fmt.Sprint("p", release)
	p := &api.RestorePoint{
		Meta: api.Meta{ID: id}, Stack: "shop", Release: release, ReleaseID: fmt.Sprint("r", release), Deployment: id, State: api.PointComplete,
		Volumes: []api.PointVolume{{Name: "shop_data", NodeID: "node1", Bytes: 1, Snapshot: "1"}},
	}
	w.Put(p)
	return p
}

// deploy stores the next release after the given one, and the point that its deployment has made.
func (w *world) deploy(after uint64, result api.ReleaseResult) {
	w.release(after+1, result)
	p := api.Clone(w.point(after))
	p.Deployment = fmt.Sprint("r", after+1)
	w.Put(p)
}

func (w *world) make(policy api.PointPolicy) api.PointResult {
	w.t.Helper()
	r, err := Make(w.t.Context(), w.Control, "shop", api.PointRequest{Deployment: "d", Policy: policy})
	if err != nil {
		w.t.Fatal(err)
	}
	return r
}

func (w *world) wantSurplus(ids ...string) {
	w.t.Helper()
	var got []string
	for _, p := range surplus(w.View(), "shop") {
		got = append(got, p.ID)
	}
	if !slices.Equal(got, ids) {
		w.t.Errorf("the points %v are removed, want %v", got, ids)
	}
}

func TestPointHasOnlyTheStacksOwnData(t *testing.T) {
	w := newWorld(t)
	w.service("shop", "web", "shop_uploads", "shop_media,"+api.RestorePointsLabel+"=never", "common")
	w.service("blog", "web", "common", "blog_data")
	p := w.make(api.PointsAuto).Point
	if p == nil || p.Release != 1 || !slices.Equal(p.Volumes, []string{"shop_data", "shop_uploads"}) {
		t.Fatalf("got the point %+v", p)
	}
	if want := "volume common (another stack uses it); volume shop_media (it is marked as needing no point)"; strings.Join(p.LeftOut, "; ") != want {
		t.Errorf("left out: %q", p.LeftOut)
	}
	w.refusal = errors.New("the data may be migrated by now")
	if again := w.make(api.PointsAuto).Point; again == nil || again.ID != p.ID {
		t.Errorf("a repeated request got %+v", again)
	}
}

func TestSkippedPoints(t *testing.T) {
	for want, prepare := range map[string]func(*world){
		"has 5GB of data": func(w *world) { w.bytes = api.MaxAutoPoint + 1 },
		"disk space": func(w *world) {
			w.refusal = api.WithCode(errors.New("not enough disk space"), api.ReasonNoRoomForPoint)
		},
		"is down": func(w *world) {
			n, _ := w.View().Nodes.Get("node1")
			n = api.Clone(n)
			n.Status.State = swarm.NodeStateDown
			w.Put(n)
		},
	} {
		w := newWorld(t)
		w.point(1)
		prepare(w)
		if r := w.make(api.PointsAuto); r.Point != nil || !strings.Contains(r.Skipped, want) {
			t.Errorf("got %+v, want a reason with %q", r, want)
		}
		if kept := madePoints(w.View(), "shop"); len(kept) != 1 || kept[0].ID != "p1" {
			t.Errorf("%s: the stack has the points %v", want, kept)
		}
	}
}

func TestStepsNeedTheDeploymentAndItsRights(t *testing.T) {
	w := newWorld(t)
	_, err := Make(t.Context(), w.Control, "shop", api.PointRequest{Deployment: "other", Policy: api.PointsAuto})
	controltest.WantError(t, err, errdefs.IsFailedPrecondition, "in progress")
	_, err = makeForClient(t.Context(), w.Control, "shop", api.PointRequest{Deployment: "d", Policy: api.PointsAuto})
	controltest.WantError(t, err, errdefs.IsInvalidArgument, "Purpose")
	_, err = Make(t.Context(), w.Control, "shop", api.PointRequest{Deployment: "d", Policy: "often"})
	controltest.WantError(t, err, errdefs.IsInvalidArgument, `Policy "often"`)
	_, err = Make(t.Context(), w.Control, "shop", api.PointRequest{Deployment: "d", Policy: api.PointsAuto, Purpose: api.PointForPreview})
	controltest.WantError(t, err, errdefs.IsFailedPrecondition, "not a preview")
	err = Restore{Stack: "shop", Deployment: "d", Point: "p1"}.Prepare(t.Context(), w.LimitedTo("blog"))
	controltest.WantError(t, err, errdefs.IsPermissionDenied, "shop")

	w.Put(&api.StackPreview{Meta: api.Meta{ID: api.NewID()}, Stack: "shop--pr", Of: "shop", HasData: true})
	_, err = originalOf(w.LimitedTo("shop"), "shop--pr")
	controltest.WantError(t, err, errdefs.IsPermissionDenied, "exec")
}

func TestPreviewGetsDataOnlyIntoItsOwnVolumes(t *testing.T) {
	w := newWorld(t)
	w.Put(&api.StackPreview{Meta: api.Meta{ID: api.NewID()}, Stack: "shop--pr", Of: "shop", HasData: true})
	p := &api.RestorePoint{Stack: "shop--pr", Volumes: []api.PointVolume{{Name: "shop_data"}}}
	for to, isAllowed := range map[string]bool{"shop--pr_data" + api.PreviewVolumeSuffix: true, "shop_data": false, "shop--pr_data": false} {
		r := Restore{Stack: p.Stack, Into: []Copy{{From: "shop_data", To: to}}}
		if _, err := r.restorationOf(w.Control, p); (err == nil) != isAllowed {
			t.Errorf("a copy to %s: %v", to, err)
		}
	}
}

func TestFailedAttemptsDoNotPushOutTheLastGoodPoint(t *testing.T) {
	w := newWorld(t)
	w.point(1)
	for number := uint64(2); number <= 4; number++ {
		w.wantSurplus()
		w.release(number, api.ReleaseFailed)
		w.point(number)
	}
	w.wantSurplus("p2")
	w.release(5, api.ReleaseSucceeded)
	w.deploy(5, api.ReleaseSucceeded)
	w.wantSurplus("p1", "p2")
}

func TestWatchedFixKeepsThePointBeforeTheTrouble(t *testing.T) {
	w := newWorld(t)
	for number := uint64(1); number <= 5; number += 2 {
		w.deploy(number, api.ReleaseFailed)
		w.record(api.Release{Number: number + 2, Result: api.ReleaseRolledBack, Reverts: "failed", SameAs: 1})
	}
	w.deploy(7, api.ReleaseSucceeded)
	fix := api.Clone(deployments.Last(w.View(), "shop"))
	fix.Status.ID, fix.Status.Phase = "r8", api.DeploymentWatching
	w.Put(fix)
	w.wantSurplus("p3")
	fix = api.Clone(deployments.Last(w.View(), "shop"))
	fix.Status.Phase = api.DeploymentFinished
	w.Put(fix)
	w.wantSurplus("p1")
}

func TestFailedFixesDoNotPushOutThePointBeforeABadRelease(t *testing.T) {
	w := newWorld(t)
	w.deploy(1, api.ReleaseSucceeded) // It is healthy, and damages the data.
	for number := uint64(2); number <= 4; number++ {
		w.deploy(number, api.ReleaseFailed)
		w.wantSurplus()
	}
	w.deploy(5, api.ReleaseFailed)
	w.wantSurplus("p3")
	w.deploy(6, api.ReleaseSucceeded)
	w.wantSurplus("p1", "p3", "p4")
}

func TestChangesBetweenFailedFixesKeepThePointBeforeABadRelease(t *testing.T) {
	// Only a deployment ends the trouble, whose point is p2.
	for name, tt := range map[string]struct {
		change api.Release
		going  string
	}{
		"a rollback":                   {api.Release{RollbackTo: 2}, "p4"},
		"a change by hand":             {api.Release{Type: api.ReleaseOfOutside}, "p4"},
		"a deployment without a point": {api.Release{}, "p2"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.deploy(1, api.ReleaseSucceeded)
			for _, number := range []uint64{4, 6, 8} {
				w.deploy(number-2, api.ReleaseFailed)
				tt.change.Number, tt.change.Result = number, api.ReleaseSucceeded
				w.record(tt.change)
				w.wantSurplus()
			}
			w.deploy(8, api.ReleaseFailed)
			w.wantSurplus(tt.going)
		})
	}
}

func TestPointOfARollbackDoesNotReplaceThePointBeforeABadRelease(t *testing.T) {
	w := newWorld(t)
	w.deploy(1, api.ReleaseSucceeded)
	w.deploy(2, api.ReleaseFailed)
	w.record(api.Release{Number: 4, Result: api.ReleaseSucceeded, RollbackTo: 2})
	p := api.Clone(w.point(3))
	p.Deployment = "r4"
	w.Put(p)
	w.deploy(4, api.ReleaseFailed)
	w.deploy(5, api.ReleaseFailed)
	w.wantSurplus()
}

func TestPointGoesWithItsReleaseOrVolume(t *testing.T) {
	w := newWorld(t)
	w.point(1)
	w.point(7)
	w.wantSurplus("p7")
	v, _ := w.View().Volumes.One(store.ByName, "shop_data")
	v = api.Clone(v)
	v.State = api.VolumeRemoving
	w.Put(v)
	w.wantSurplus("p1", "p7")
}

func TestListShowsWhatTheNodesStillHave(t *testing.T) {
	w := newWorld(t)
	w.release(2, api.ReleaseSucceeded)
	w.point(1)
	w.point(2)
	w.held = []api.NodePoint{{ID: "p2", Volume: "shop_data", Snapshot: "2"}}
	points, err := List(t.Context(), w.Control, "shop")
	if err != nil || len(points) != 1 || points[0].Release != 2 || points[0].Problem != "" {
		t.Fatalf("got %+v, %v", points, err)
	}
	w.service("blog", "web", "shop_data")
	if points, _ = List(t.Context(), w.Control, "shop"); !strings.Contains(points[0].Problem, "another stack") {
		t.Errorf("a volume that another stack writes can be rolled back: %+v", points)
	}
}

func TestListWaitsForANodeThatConnects(t *testing.T) {
	w := newWorld(t)
	w.point(1)
	w.held = []api.NodePoint{{ID: "p1", Volume: "shop_data", Snapshot: "1"}}
	w.isConnecting = true
	points, err := List(t.Context(), w.Control, "shop")
	if err != nil || len(points) != 1 || points[0].Problem != "" {
		t.Errorf("got %+v, %v", points, err)
	}
}

func TestEachPointOfADeploymentIsChecked(t *testing.T) {
	w := newWorld(t)
	w.service("shop", "web", "shop_uploads")
	w.point(1)
	w.service("blog", "web", "shop_data")
	// The deployment has already restored another point.
	restored, _ := w.View().Volumes.One(store.ByName, "shop_uploads")
	restored = api.Clone(restored)
	restored.RestoredBy = "d"
	w.Put(restored)

	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second) // No node completes a restore that has begun.
	defer cancel()
	err := Restore{Stack: "shop", Deployment: "d", Point: "p1"}.Prepare(ctx, w.LimitedTo("shop"))
	controltest.WantError(t, err, errdefs.IsFailedPrecondition, "another stack uses")
}

func TestDeploymentIDGivesNoAccessToOtherStacks(t *testing.T) {
	for name, other := range map[string]api.Object{
		"point":               &api.RestorePoint{Meta: api.Meta{ID: "p"}, Stack: "blog", Deployment: "d", State: api.PointComplete},
		"rollback":            &api.RestorePoint{Meta: api.Meta{ID: "p"}, Stack: "blog", Deployment: "earlier", ReadBy: "d"},
		"restore of a backup": &api.Restore{Meta: api.Meta{ID: "d"}},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.Put(other)
			caller := w.LimitedTo("shop")
			_, err := Make(t.Context(), caller, "shop", api.PointRequest{Deployment: "d", Policy: api.PointsAuto})
			controltest.WantError(t, err, errdefs.IsFailedPrecondition, "already in use")
			err = Restore{Stack: "shop", Deployment: "d"}.Cancel(t.Context(), caller)
			controltest.WantError(t, err, errdefs.IsFailedPrecondition, "already in use")
		})
	}
}

func TestRollbacksPushOutOnlyTheirOwnPoints(t *testing.T) {
	w := newWorld(t)
	// leave stores the point of a release, and the next release, whose deployment has made the point.
	leave := func(number, rollbackTo uint64) {
		w.record(api.Release{Number: number + 1, Result: api.ReleaseSucceeded, RollbackTo: rollbackTo})
		id := w.point(number).ID
		stored, _ := w.View().RestorePoints.Get(id)
		p := api.Clone(stored)
		p.Deployment = fmt.Sprint("r", number+1)
		w.Put(p)
	}
	for i, rollbackTo := range []uint64{0, 0, 0, 1, 2, 3} {
		leave(uint64(i+1), rollbackTo)
		w.wantSurplus()
	}
	leave(7, 1)
	w.wantSurplus("p4")
	leave(8, 0)
	w.wantSurplus("p1", "p4", "p5")
}

func TestRollbackNeitherWaitsForItsPointNorMakesRoom(t *testing.T) {
	for _, refusal := range []error{nil, api.WithCode(errors.New("not enough disk space"), api.ReasonNoRoomForPoint)} {
		w := newWorld(t)
		w.release(2, api.ReleaseSucceeded)
		w.release(3, api.ReleaseSucceeded)
		w.point(1)
		w.point(2)
		rollback := api.Clone(deployments.InProgress(w.View(), "shop"))
		rollback.Status.RollbackTo = 1
		w.Put(rollback)
		w.refusal = refusal
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second) // No node completes or removes a point.
		r, err := Make(ctx, w.Control, "shop", api.PointRequest{Deployment: "d", Policy: api.PointsAlways})
		cancel()
		if err != nil || (r.Point == nil) != (refusal != nil) || len(completePoints(w.View(), "shop")) != 2 {
			t.Errorf("with the refusal %v: got %+v, %v", refusal, r, err)
		}
	}
}
