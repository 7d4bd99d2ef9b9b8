package contentapi

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/rpc"
	"github.com/shoal-cluster/shoal/cluster/seal"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/secrets"
)

// managers are three replicas that share one state. The first one is the leader.
type managers struct {
	*controltest.World
	replicas map[string]*Replica
	down     sync.Map // the IDs of the managers that do not answer
}

func newManagers(t *testing.T) *managers {
	m := &managers{World: controltest.New(t), replicas: map[string]*Replica{}}
	for _, id := range m.Voters() {
		if id != "node1" {
			m.Put(&api.Node{Meta: api.Meta{ID: id}, Role: swarm.NodeRoleManager})
		}
		m.Upgraded(id, true)
		blobs := NewStore(t.TempDir(), seal.NewKey(seal.Owner{NodeID: id}))
		m.replicas[id] = New(Config{NodeID: id, State: m.Store, Blobs: blobs, Peers: m, Log: zap.NewNop()})
	}
	m.Content = m.replicas["node1"]
	return m
}

func (m *managers) Voters() []string { return []string{"node1", "node2", "node3"} }

func (m *managers) Target(n *api.Node) rpc.Target {
	return func(ctx context.Context, request rpc.Request) error {
		if _, isDown := m.down.Load(n.ID); isDown {
			return errdefs.ErrUnavailable
		}
		r := m.replicas[n.ID]
		var c api.Content
		switch request.Path {
		case fetchCall.Path:
			if err := json.Unmarshal(request.Body, &c); err != nil {
				return err
			}
			_, err := r.answerFetch(ctx, "node1", c)
			return err
		case collectCall.Path:
			return r.collect(ctx, m.View())
		}
		answer, err := json.Marshal(r.lacks(referenced(m.View())...))
		return errors.Join(err, request.Decode(answer))
	}
}

func (m *managers) Read(_ context.Context, n *api.Node, c api.Content) (io.ReadCloser, error) {
	if _, isDown := m.down.Load(n.ID); isDown {
		return nil, errdefs.ErrUnavailable
	}
	var stream bytes.Buffer
	err := m.replicas[n.ID].cfg.Blobs.Send(&stream, c)
	return io.NopCloser(&stream), err
}

func filesSecret(name, stack string, data []byte) swarm.SecretSpec {
	labels := map[string]string{api.StackLabel: stack, api.ProjectPathLabel: "./conf"}
	return swarm.SecretSpec{Annotations: swarm.Annotations{Name: name, Labels: labels}, Data: data}
}

// create stores a secret of the stack shop with the data itself, and not with a list of blobs.
func (m *managers) create(name, data string) *api.File {
	m.T.Helper()
	id, err := secrets.CreateSecret(m.T.Context(), m.Control, filesSecret(name, "shop", []byte(data)))
	if err != nil {
		m.T.Fatal(err)
	}
	f, _ := m.View().Secrets.Get(id)
	return f
}

func (m *managers) holders(data string) (ids []string) {
	for _, id := range m.Voters() {
		if m.replicas[id].cfg.Blobs.Has("shop", api.BlobOf([]byte(data))) {
			ids = append(ids, id)
		}
	}
	return ids
}

// runUntil runs a job until a condition holds.
func runUntil(t *testing.T, job func(context.Context) error, isDone func() bool) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	var running sync.WaitGroup
	running.Go(func() { _ = job(ctx) })
	notify.Until(ctx, 5*time.Millisecond, isDone)
	cancel()
	running.Wait()
	if !isDone() {
		t.Fatal("the job did not finish its work")
	}
}

func TestSecretIsStoredOnlyWhenAMajorityHasItsData(t *testing.T) {
	m := newManagers(t)
	m.down.Store("node2", true)
	m.down.Store("node3", true)
	_, err := secrets.CreateSecret(t.Context(), m.Control, filesSecret("conf", "shop", []byte("one")))
	if !errdefs.IsUnavailable(err) || m.View().Secrets.Len() > 0 {
		t.Fatalf("with one of three managers: %v", err)
	}

	m.down.Delete("node3")
	f := m.create("conf", "one")
	if got := m.holders("one"); !slices.Equal(got, []string{"node1", "node3"}) {
		t.Errorf("the data is on %v", got)
	}
	if f.Content == nil || m.View().Chunks.Len() > 0 {
		t.Errorf("the secret is %+v, with %d chunks", f, m.View().Chunks.Len())
	}

	// The leader is lost, and the manager that was down returns.
	m.down.Delete("node2")
	if isBehind, err := m.replicas["node1"].IsBehind(t.Context(), "node2", "node1"); !isBehind || err != nil {
		t.Errorf("the manager without the data is not behind: %v", err)
	}
	m.down.Store("node1", true)
	runUntil(t, m.replicas["node2"].Run, func() bool { return len(m.holders("one")) == 3 })
	if isBehind, err := m.replicas["node3"].IsBehind(t.Context(), "node2", "node3"); isBehind || err != nil {
		t.Errorf("the manager with the data is behind: %v", err)
	}
}

func TestDigestGivesNoAccessToAnotherStack(t *testing.T) {
	m := newManagers(t)
	list := api.EncodeBlobList(m.create("conf", "password").Content.Blobs)
	if _, err := secrets.CreateSecret(t.Context(), m.Control, filesSecret("stolen", "blog", list)); !errdefs.IsInvalidArgument(err) {
		t.Errorf("another stack: %v", err)
	}
	if _, err := secrets.CreateSecret(t.Context(), m.Control, filesSecret("same", "shop", list)); err != nil {
		t.Errorf("the same stack: %v", err)
	}
}

func TestWorkerReadsOnlyWhatItsTasksNeed(t *testing.T) {
	m := newManagers(t)
	mine, other := m.create("mine", "one"), m.create("other", "two")
	spec := controltest.Spec("web")
	spec.TaskTemplate.ContainerSpec.Secrets = []*swarm.SecretReference{{SecretID: mine.ID}}
	m.Put(
		&api.Node{Meta: api.Meta{ID: "worker"}, Role: swarm.NodeRoleWorker},
		&api.Revision{Meta: api.Meta{ID: "r1"}, Spec: spec},
		&api.Task{Meta: api.Meta{ID: "t1"}, NodeID: "worker", Revision: "r1"},
	)
	if err := mayRead(m.View(), "worker", *mine.Content); err != nil {
		t.Error(err)
	}
	if err := mayRead(m.View(), "worker", *other.Content); !errdefs.IsPermissionDenied(err) {
		t.Errorf("another secret: %v", err)
	}
}

func TestMigrationMovesFilesOutOfTheState(t *testing.T) {
	m := newManagers(t)
	old := &api.File{Meta: api.Meta{ID: api.NewID()}, Of: api.KindSecret, Number: 1, Size: len("one")}
	old.Spec.Annotations = filesSecret("conf", "shop", nil).Annotations
	chunks, pieces := api.SplitChunks(old.ID, []byte("one"))
	old.Pieces = pieces
	m.Put(old, chunks[0])

	m.Migrate()
	if n := m.View().Chunks.Len(); n > 0 {
		t.Errorf("%d chunks are left", n)
	}
	if f, ok := m.View().Secrets.Get(old.ID); !ok || f.Content == nil || len(m.holders("one")) < 2 {
		t.Fatalf("the secret is %+v, and its data is on %v", f, m.holders("one"))
	}
	for _, same := range [][]byte{[]byte("one"), api.EncodeBlobList([]api.Blob{api.BlobOf([]byte("one"))})} {
		got, err := secrets.Replace(t.Context(), m.Control, api.KindSecret, "conf", swarm.ConfigSpec{Data: same}, secrets.MoveOthers)
		if err != nil || got.ID != old.ID {
			t.Errorf("the same files as %q made the version %+v: %v", same, got, err)
		}
	}
}

func TestCollectorKeepsWhatSecretsAndUploadsNeed(t *testing.T) {
	m := newManagers(t)
	m.create("kept", "kept")
	m.create("removed", "removed")
	if err := secrets.Remove(t.Context(), m.Control, api.KindSecret, "removed"); err != nil {
		t.Fatal(err)
	}
	for _, r := range m.replicas {
		paths, _ := filepath.Glob(filepath.Join(r.cfg.Blobs.ScopeDir("shop"), "*"))
		for _, path := range paths {
			if err := os.Chtimes(path, time.Time{}, time.Now().Add(-2*uploadGrace)); err != nil {
				t.Fatal(err)
			}
		}
	}
	leader := m.replicas["node1"]
	if err := leader.Put("shop", api.BlobOf([]byte("uploaded")), strings.NewReader("uploaded")); err != nil {
		t.Fatal(err)
	}
	if err := leader.collectEverywhere(t.Context()); err != nil {
		t.Fatal(err)
	}
	if len(m.holders("kept")) != 3 || len(m.holders("removed")) != 0 || len(m.holders("uploaded")) != 1 {
		t.Errorf("kept %v, removed %v, uploaded %v", m.holders("kept"), m.holders("removed"), m.holders("uploaded"))
	}
}

func TestBackupHasTheBlobsOrNamesTheMissingOnes(t *testing.T) {
	m := newManagers(t)
	m.create("a", "one")
	m.create("b", "one")
	m.create("lost", "two")
	for _, r := range m.replicas {
		_ = os.Remove(r.cfg.Blobs.Path("shop", api.BlobOf([]byte("two")).Digest)) // One of the managers may not have it.
	}
	leader, v := m.replicas["node1"], m.View()
	if got := leader.PrepareBackup(t.Context(), v); !slices.Equal(got, []string{"./conf of stack shop"}) {
		t.Errorf("incomplete: %q", got)
	}
	var saved bytes.Buffer
	_, err := v.WriteTo(&saved)
	if err := errors.Join(err, leader.WriteBackup(&saved, v)); err != nil {
		t.Fatal(err)
	}

	state, blobs := store.New(), NewStore(t.TempDir(), seal.NewKey(seal.Owner{}))
	r := bufio.NewReaderSize(&saved, store.SnapshotBuffer)
	if err := state.Restore(r); err != nil {
		t.Fatal(err)
	}
	var got strings.Builder
	err = errors.Join(RestoreBackup(blobs, r, state.View()), blobs.Copy(&got, "shop", api.BlobOf([]byte("one"))))
	if err != nil || got.String() != "one" || r.Buffered()+saved.Len() > 0 {
		t.Errorf("restored %q, with %d bytes left over: %v", got.String(), r.Buffered()+saved.Len(), err)
	}
}

func TestLostOldVersionFailsABackupOnlyWhileAServiceUsesIt(t *testing.T) {
	m := newManagers(t)
	old := api.Clone(m.create("conf", "one"))
	old.Retired = true
	m.Put(old)
	for _, r := range m.replicas {
		_ = os.Remove(r.cfg.Blobs.Path("shop", api.BlobOf([]byte("one")).Digest)) // One of the managers may not have it.
	}
	if got := m.Content.PrepareBackup(t.Context(), m.View()); len(got) > 0 {
		t.Errorf("without a service: %q", got)
	}
	spec := controltest.Spec("web")
	spec.TaskTemplate.ContainerSpec.Secrets = []*swarm.SecretReference{{SecretID: old.ID}}
	m.Put(&api.Service{Meta: api.Meta{ID: "web"}, Spec: spec})
	if got := m.Content.PrepareBackup(t.Context(), m.View()); len(got) != 1 {
		t.Errorf("with a service: %q", got)
	}
}
