package backups

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/api"
	"shoal/cluster/store"
	"shoal/internal/test/controltest"
	"shoal/service/records/releases"
	"shoal/service/stacks/releaseapi"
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

// interruptedRestore returns the restorer of a new leader. The earlier leader has created one of the stack's two services.
func interruptedRestore(t *testing.T) (*controltest.World, *restorer) {
	saved := controltest.New(t)
	saved.Create(controltest.Spec("shop_db", controltest.InStack("shop")))
	saved.Create(controltest.Spec("shop_web", controltest.InStack("shop")))

	w := controltest.New(t)
	r := newRestorer(w)
	r.request.Stack = "shop"
	r.archive = stateArchive{state: saved.View()}
	if _, err := releaseapi.Record(t.Context(), w.Control, "shop", api.Deployment{ID: r.id, Result: api.ReleaseDeploying}); err != nil {
		t.Fatal(err)
	}
	db := api.Clone(w.Create(controltest.Spec("shop_db", controltest.InStack("shop"))))
	db.AwaitsRestore = true
	w.Put(db)
	return w, r
}

// resume runs the data phase, and requires that the stack then has one release with the given result.
func resume(t *testing.T, r *restorer, want api.ReleaseResult) {
	t.Helper()
	if _, err := r.runPhase(t.Context(), api.RestoreStatus{Stack: "shop", Phase: api.RestoreData}); err != nil {
		t.Fatal(err)
	}
	var got []api.ReleaseResult
	for _, release := range releases.Of(r.View(), "shop") {
		got = append(got, release.Result)
	}
	if len(got) != 1 || got[0] != want {
		t.Errorf("the releases are %q, want only %q; problems: %q", got, want, r.problems)
	}
}

func TestNewLeaderContinuesTheReleaseOfARestore(t *testing.T) {
	_, r := interruptedRestore(t)
	resume(t, r, api.ReleaseConverging)
}

func TestNewLeaderEndsARestoreThatItCannotRead(t *testing.T) {
	w, r := interruptedRestore(t)
	held := &api.VolumeOperation{ID: "op", Kind: api.OperationRestore, Phase: api.PhaseCopying, Restoration: r.id, Held: true}
	w.Put(&api.Volume{Meta: api.Meta{ID: "volume1"}, Name: "shop_data", Home: "node1", Operation: held})
	r.archive = nil
	r.open = func(context.Context, OpenOptions) (Archive, error) { return nil, errors.New("no such directory") }
	resume(t, r, api.ReleaseFailed)
	if got := strings.Join(r.problems, "\n"); !strings.Contains(got, "no such directory") || !strings.Contains(got, "partly replaced") {
		t.Errorf("the problems are %q", got)
	}
	if v, _ := w.View().Volumes.Get("volume1"); v.Operation != nil {
		t.Error("the volume still waits for the restore")
	}
}

func TestRestoreSaysThatItHasPartlyReplacedTheStack(t *testing.T) {
	_, r := interruptedRestore(t)
	saved := controltest.New(t)
	web := api.Clone(saved.Create(controltest.Spec("shop_web", controltest.InStack("shop"))))
	web.Spec.TaskTemplate.ContainerSpec.Image = "" // The service cannot be created.
	saved.Put(web)
	r.archive = stateArchive{state: saved.View()}
	resume(t, r, api.ReleaseFailed)
	if got := strings.Join(r.problems, "\n"); !strings.Contains(got, "create service shop_web") || !strings.Contains(got, "partly replaced") {
		t.Errorf("the problems are %q", got)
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
