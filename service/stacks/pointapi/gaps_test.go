package pointapi

import (
	"context"
	"slices"
	"strings"
	"testing"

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

func mounting(mounts ...mount.Mount) func(*swarm.ServiceSpec) {
	return func(s *swarm.ServiceSpec) { s.TaskTemplate.ContainerSpec.Mounts = mounts }
}

// composeBind is a bind mount as a Compose project has it.
func composeBind(source, target string) mount.Mount {
	return mount.Mount{Type: mount.TypeBind, Source: source, Target: target, BindOptions: &mount.BindOptions{CreateMountpoint: true}}
}

var share = mount.Mount{
	Type: mount.TypeVolume, Source: "shop_share", Target: "/share",
	VolumeOptions: &mount.VolumeOptions{DriverConfig: &mount.Driver{Options: map[string]string{"type": "nfs", "device": ":/export"}}},
}

// app creates the service shop_app. Its host paths are on node1, and the leader does not know of any files in them.
func (w *world) app(mounts ...mount.Mount) *api.Service {
	svc := w.Create(controltest.Spec("shop_app", controltest.InStack("shop"), mounting(mounts...)))
	for _, u := range volumes.NewSurvey(w.View()).Volumes {
		if u.IsHostPath() {
			u.Follow()
			v := api.Clone(u.Volume)
			v.ID, v.State, v.Home = api.NewID(), api.VolumeReady, "node1"
			w.Put(v)
		}
	}
	return svc
}

func (w *world) editVolume(name string, change func(*api.Volume)) {
	v, _ := w.View().Volumes.One(store.ByName, name)
	v = api.Clone(v)
	change(v)
	w.Put(v)
}

// writeOnNode1 creates a service outside all stacks whose task writes a host path.
func (w *world) writeOnNode1(hostPath string) {
	svc := w.Create(controltest.Spec("sync", mounting(mount.Mount{Type: mount.TypeBind, Source: hostPath, Target: "/sync"})))
	w.Put(&api.Task{Meta: api.Meta{ID: api.NewID()}, ServiceID: svc.ID, NodeID: "node1"})
}

func (w *world) problemOf(p *api.RestorePoint) string {
	problem, _ := dataOfPoint(volumes.NewSurvey(w.View()), p).checkRestorable(p)
	return problem
}

func TestPointHasTheHostPathsThatOnlyItsStackWrites(t *testing.T) {
	for name, c := range map[string]struct {
		source, target, otherWriter string
		isSaved                     bool
		gap                         string
	}{
		"its own path":           {source: "/srv/shop/db", target: "/db", isSaved: true},
		"a neighbor is written":  {source: "/srv/shop/db", target: "/db", otherWriter: "/srv/shop/db2", isSaved: true},
		"a monitor mounts /":     {source: "/srv/shop/db", target: "/db", otherWriter: "/", isSaved: true},
		"its parent is written":  {source: "/srv/shop/db", target: "/db", otherWriter: "/srv", gap: "another service writes it"},
		"a part is written":      {source: "/srv/shop/db", target: "/db", otherWriter: "/srv/shop/db/in", gap: "another service writes it"},
		"a home directory":       {source: "/home/ann", target: "/db", gap: "it belongs to the host"},
		"a directory below /etc": {source: "/etc/nginx", target: "/conf", gap: "it belongs to the host"},
		"/etc":                   {source: "/etc", target: "/host/etc"},
		"/":                      {source: "/", target: "/host"},
		"a socket":               {source: "/var/run/docker.sock", target: "/docker"},
		"logs":                   {source: "/srv/shop/logs", target: "/var/log/app"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.app(composeBind(c.source, c.target))
			if c.otherWriter != "" {
				w.writeOnNode1(c.otherWriter)
			}
			p := w.make(api.PointsAuto).Point
			if p == nil || slices.Contains(p.Volumes, api.HostPathName("shop", c.source)) != c.isSaved {
				t.Fatalf("got the point %+v", p)
			}
			stored, _ := w.View().RestorePoints.Get(p.ID)
			if problem := w.problemOf(stored); (problem == "") != (c.gap == "") || !strings.Contains(problem, c.gap) {
				t.Errorf("a rollback has the problem %q, want %q", problem, c.gap)
			}
		})
	}
}

func TestPointWithAGapIsRestoredOnlyOnceTheDataIsMarked(t *testing.T) {
	w := newWorld(t)
	svc := w.app(composeBind("/srv/db", "/db"), share)
	name := api.HostPathName("shop", "/srv/db")
	w.editVolume(name, func(v *api.Volume) { v.Created = true })
	p := w.point(1)

	err := Restore{Stack: "shop", Deployment: "d", Point: p.ID}.Prepare(t.Context(), w.Control)
	controltest.WantError(t, err, errdefs.IsFailedPrecondition, "shoal volume update --label-add shoal.restore-points=never "+name)
	controltest.WantError(t, err, errdefs.IsFailedPrecondition, "list /share in the label shoal.no-home of service shop_app")
	if hasBegun(w.View(), "d") {
		t.Error("the refused restore has begun")
	}
	w.editVolume(name, func(v *api.Volume) { v.Labels = map[string]string{api.RestorePointsLabel: "never"} })
	w.Change(svc.ID, func(s *swarm.ServiceSpec) { s.Labels[api.NoHomeLabel] = "/share" })
	if problem := w.problemOf(p); problem != "" {
		t.Errorf("marked data blocks the rollback: %s", problem)
	}
}

func TestDataOfLaterReleasesIsNoGap(t *testing.T) {
	w := newWorld(t)
	db, _ := w.View().Services.One(store.ByName, "shop_db")
	state := &releases.State{Services: []releases.Service{{Name: db.Spec.Name, Spec: db.Spec}}}
	release, chunks, err := releases.New("shop", api.Release{ID: "r2", Number: 2, Result: api.ReleaseSucceeded}, state)
	if err != nil {
		t.Fatal(err)
	}
	w.Put(chunks[0], release)
	p := w.point(2)
	w.service("shop", "search", "shop_index")
	w.app(share)
	if problem := w.problemOf(p); problem != "" {
		t.Errorf("got the problem %q", problem)
	}
}

func TestHostPathThatAnotherServiceWritesNowIsNotReplaced(t *testing.T) {
	w := newWorld(t)
	w.app(composeBind("/srv/db", "/db"))
	id := w.make(api.PointsAuto).Point.ID
	p, _ := w.View().RestorePoints.Get(id)
	w.writeOnNode1("/srv/db")
	if problem := w.problemOf(p); !strings.Contains(problem, "host path /srv/db cannot be replaced") {
		t.Errorf("got the problem %q", problem)
	}
	w.editVolume(api.HostPathName("shop", "/srv/db"), func(v *api.Volume) { v.Labels = map[string]string{api.RestorePointsLabel: "never"} })
	restoration, err := Restore{Stack: "shop"}.restorationOf(w.Control, p)
	if err != nil || w.problemOf(p) != "" || len(restoration.Volumes) != 1 || restoration.Volumes[0].Name != "shop_data" {
		t.Errorf("got %+v, %v, and the problem %q", restoration.Volumes, err, w.problemOf(p))
	}
}

// makeAndStore is like make for any request, and completes the point as the leader's job would.
func (w *world) makeAndStore(r api.PointRequest) api.PointResult {
	w.t.Helper()
	ctx, cancel := context.WithCancel(w.t.Context())
	stored := make(chan struct{})
	go func() {
		defer close(stored)
		var id string
		isStoring := func(v *store.View) bool {
			p, exists := v.RestorePoints.One(store.ByName, "d")
			if exists {
				id = p.ID
			}
			return exists && p.State == api.PointStoring
		}
		if awaitView(ctx, w.Control, isStoring) == nil {
			_ = edit(ctx, w.Control, id, func(p *api.RestorePoint) { p.State = api.PointComplete }) // Make may have returned.
		}
	}()
	r.Deployment, r.Policy = "d", api.PointsAuto
	result, err := Make(ctx, w.Control, "shop", r)
	cancel()
	<-stored
	if err != nil {
		w.t.Fatal(err)
	}
	return result
}

func TestPointOfAMigrationHasAnySizeAndIsOnDisk(t *testing.T) {
	w := newWorld(t)
	w.bytes = 100 * api.MaxAutoPoint
	if r := w.makeAndStore(api.PointRequest{IsForMigration: true}); r.Point == nil || r.Point.Bytes != w.bytes {
		t.Fatalf("got %+v", r)
	}
	if points := completePoints(w.View(), "shop"); len(points) != 1 {
		t.Errorf("the migration may begin with the complete points %v", points)
	}
}

func TestMigrationGetsNoPointWithAGap(t *testing.T) {
	w := newWorld(t)
	w.app(share)
	if r := w.makeAndStore(api.PointRequest{IsForMigration: true}); r.Point != nil || !strings.Contains(r.Skipped, "volume shop_share") {
		t.Fatalf("got %+v", r)
	}
	// The deployment itself brings the label.
	needs := map[string]api.PointNeed{"shop_data": api.NeedRequired, "shop_share": api.NeedExcluded}
	if r := w.makeAndStore(api.PointRequest{IsForMigration: true, Needs: needs}); r.Point == nil {
		t.Errorf("got %+v", r)
	}
}

func TestPointBeforeARestoreAlsoHasReplacedDataThatNoServiceMounts(t *testing.T) {
	w := newWorld(t)
	restore := api.Clone(deployments.InProgress(w.View(), "shop"))
	restore.Status.Backup = "1-0badcafe"
	old := &api.Volume{Meta: api.Meta{ID: "old"}, Name: "shop_old", State: api.VolumeReady, Home: "node1", Created: true}
	old.Operation = &api.VolumeOperation{Kind: api.OperationRestore, Phase: api.PhaseCopying, Restoration: "d", Held: true}
	w.Put(restore, old, &api.Restore{Meta: api.Meta{ID: "d"}})
	r := w.makeAndStore(api.PointRequest{Purpose: api.PointForUndo})
	if r.Point == nil || !slices.Equal(r.Point.Volumes, []string{"shop_data", "shop_old"}) {
		t.Errorf("got %+v", r)
	}
}
