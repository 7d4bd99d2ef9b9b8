package backups

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"
	"github.com/google/go-cmp/cmp"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/control"
)

// stateArchive has only the state of a cluster.
type stateArchive struct {
	Archive
	state *store.View
}

func (a stateArchive) ReadState(_ context.Context, _ string, w io.Writer) error {
	_, err := a.state.WriteTo(w)
	return err
}

func newRestorer(w *controltest.World) *restorer {
	return &restorer{leader: leader{Control: w.Control, self: "node1"}, activity: &activity{}, id: "restore1"}
}

// sourceFor returns the backup of the stack shop, as each new leader of the world w reads it.
func sourceFor(t *testing.T, w, saved *controltest.World) *stackSource {
	t.Helper()
	r := newRestorer(w)
	r.archive = stateArchive{state: saved.View()}
	if w.View().Restores.Len() == 0 {
		w.Put(&api.Restore{Meta: api.Meta{ID: r.id}, Request: api.RestoreRequest{Stack: "shop"}})
	}
	return &stackSource{restorer: r, deployment: control.Deployment{Stack: "shop"}}
}

// shopWith returns a cluster whose stack has a service for each key, with the published ports 8000, 8001 and so on.
func shopWith(t *testing.T, keys ...string) *controltest.World {
	w := controltest.New(t)
	for i, key := range keys {
		w.Create(controltest.Spec("shop_"+key, controltest.InStack("shop"), controltest.Publish(controltest.Ingress(80, uint32(8000+i)))))
	}
	return w
}

func TestRestoreRemovesOnlyServicesThatAreInTheWay(t *testing.T) {
	for name, test := range map[string]struct{ running, want []string }{
		"same services":   {[]string{"db", "web"}, nil},
		"renamed service": {[]string{"db", "app"}, []string{"shop_app"}},
		"exchanged ports": {[]string{"web", "db"}, []string{"shop_db", "shop_web"}},
	} {
		release, err := sourceFor(t, shopWith(t, test.running...), shopWith(t, "db", "web")).Release(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		slices.Sort(release.Remove)
		if diff := cmp.Diff(test.want, release.Remove); diff != "" {
			t.Errorf("%s: removed services (-want +got):\n%s", name, diff)
		}
	}
}

func TestNewLeaderDoesNotRestoreAServiceAgain(t *testing.T) {
	w, saved := shopWith(t, "db"), shopWith(t, "db")
	var versions []uint64
	for range 2 {
		id, err := sourceFor(t, w, saved).RestoreService(t.Context(), "shop_db")
		if err != nil {
			t.Fatal(err)
		}
		if w.Service(id).Previous != nil {
			t.Error("a rollback would run newer code on the restored data")
		}
		versions = append(versions, w.Service(id).Version)
	}
	if versions[0] != versions[1] {
		t.Errorf("the service was written twice, with the versions %d", versions)
	}
}

func TestRestoreChecksItsServicesBeforeTheStackStops(t *testing.T) {
	w := controltest.New(t)
	w.Create(controltest.Spec("other", controltest.Publish(controltest.Ingress(80, 8000))))
	source := sourceFor(t, w, shopWith(t, "web"))
	if err := source.Prepare(t.Context()); !strings.Contains(controltest.ErrorText(err), "service shop_web cannot be restored") {
		t.Errorf("the error is %v", err)
	}
}

func TestRemovalOfTheStackEndsItsRestore(t *testing.T) {
	w := controltest.New(t)
	r := newRestorer(w)
	held := &api.VolumeOperation{ID: "op", Kind: api.OperationRestore, Phase: api.PhaseCopying, Restoration: r.id, Held: true}
	w.Put(&api.Volume{Meta: api.Meta{ID: "volume1"}, Name: "shop_data", Home: "node1", Operation: held})
	if err := r.deployStack(t.Context(), &api.Restore{IsSubmitted: true, Status: api.RestoreStatus{Stack: "shop"}}); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff([]string{"stack shop was removed during the restore"}, r.problems); diff != "" {
		t.Errorf("problems (-want +got):\n%s", diff)
	}
	if v, _ := w.View().Volumes.Get("volume1"); v.Operation != nil {
		t.Error("the volume still waits for the restore")
	}
}

// crashingLog commits one entry, and then fails as if the leader had crashed.
type crashingLog struct {
	state      *store.Store
	hasCrashed bool
}

func (l *crashingLog) Apply(_ context.Context, data []byte) error {
	if l.hasCrashed {
		return errors.New("the leader has crashed")
	}
	l.hasCrashed = true
	return l.state.Apply(l.state.View().Index+1, data)
}

func TestLostNodeIsRemovedAfterItsTasks(t *testing.T) {
	w := controltest.New(t)
	running := swarm.TaskStatus{State: swarm.TaskStateRunning}
	w.Put(&api.Node{Meta: api.Meta{ID: "lost"}}, &api.Task{Meta: api.Meta{ID: "task1"}, NodeID: "lost", Status: running})
	w.Store.Connect(&crashingLog{state: w.Store})
	err := newRestorer(w).removeNode(t.Context(), "lost")
	if _, hasNode := w.View().Nodes.Get("lost"); !hasNode || w.View().Tasks.Len() > 0 {
		t.Errorf("the first commit must remove the task, and keep the node for the next leader; error: %v", err)
	}
}
