package backup

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/task/volume/target"
	"github.com/shoal-cluster/shoal/task/volume/tree/treetest"
)

var (
	must        = treetest.Must
	testOptions = Options{Volume: "db", Passphrase: secret.New("secret"), ClusterID: "one", Write: true, WorkFactor: 1}
)

// memory is an in-memory store with its own clock.
type memory struct {
	mu      sync.Mutex
	objects map[string]object
	now     time.Time
}

type object struct {
	data     []byte
	modified time.Time
}

func newMemory() *memory { return &memory{objects: map[string]object{}} }

func (m *memory) clone() *memory { return &memory{objects: maps.Clone(m.objects), now: m.now} }

func (m *memory) makeLocksStale() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.now = m.now.Add(staleAfter + time.Second)
}

// names returns the objects in a folder of the test's repository.
func (m *memory) names(folder string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(m.objects)), func(name string) bool { return !strings.HasPrefix(name, "db/"+folder) })
}

func (m *memory) size() (sum int) {
	for _, o := range m.objects {
		sum += len(o.data)
	}
	return sum
}

func (m *memory) Put(_ context.Context, name string, data []byte) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.objects[name] = object{bytes.Clone(data), m.now}
	return nil
}

func (m *memory) Get(_ context.Context, name string, offset, length int64) ([]byte, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	o, ok := m.objects[name]
	if !ok {
		return nil, fs.ErrNotExist
	}
	size := int64(len(o.data))
	return bytes.Clone(o.data[min(offset, size):min(offset+length, size)]), nil
}

func (m *memory) List(_ context.Context, folder string) (all []target.Object, _ error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for name, o := range m.objects {
		if name, ok := strings.CutPrefix(name, folder+"/"); ok {
			all = append(all, target.Object{Name: strings.SplitAfter(name, "/")[0], Size: int64(len(o.data)), Modified: o.modified})
		}
	}
	return all, nil
}

func (m *memory) Delete(_ context.Context, name string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.objects, name)
	return nil
}

// hooked numbers the operations on a store from 0, and lets a test decide the outcome of each operation.
type hooked struct {
	Store
	count atomic.Int64
	hook  func(n int, written string, do func() error) error // written is the object name if the operation is a Put
}

var errInjected = errors.New("injected failure")

func (h *hooked) run(written string, do func() error) error {
	return h.hook(int(h.count.Add(1))-1, written, do)
}

func (h *hooked) Put(ctx context.Context, name string, data []byte) error {
	return h.run(name, func() error { return h.Store.Put(ctx, name, data) })
}

func (h *hooked) Get(ctx context.Context, name string, offset, length int64) (data []byte, err error) {
	err = h.run("", func() error { data, err = h.Store.Get(ctx, name, offset, length); return err })
	return data, err
}

func (h *hooked) List(ctx context.Context, folder string) (all []target.Object, err error) {
	err = h.run("", func() error { all, err = h.Store.List(ctx, folder); return err })
	return all, err
}

func (h *hooked) Delete(ctx context.Context, name string) error {
	return h.run("", func() error { return h.Store.Delete(ctx, name) })
}

// on returns a copy of the repository that uses another store with the same key.
func (r *Repository) on(store Store) *Repository {
	other := *r
	other.store.store = store
	return &other
}

func open(t testing.TB, store Store, o Options) *Repository {
	t.Helper()
	r, err := Open(t.Context(), store, o)
	must(t, err)
	return r
}

func write(t testing.TB, dir, name string, data []byte) {
	t.Helper()
	must(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o755), os.WriteFile(filepath.Join(dir, name), data, 0o644))
}

func backUp(t testing.TB, r *Repository, dir string) (Snapshot, Stats) {
	t.Helper()
	s, stats, err := r.Backup(t.Context(), dir, BackupOptions{})
	must(t, err)
	return s, stats
}

// restores checks that restoring a snapshot produces the current content of dir.
func restores(t testing.TB, r *Repository, id, dir string) {
	t.Helper()
	to := t.TempDir()
	_, _, err := r.Restore(t.Context(), id, to, ReadOptions{})
	must(t, err)
	treetest.Same(t, to, treetest.Describe(t, dir))
}

// verifyAll checks that every snapshot is intact, and returns their IDs.
func verifyAll(t testing.TB, r *Repository) (ids []string) {
	t.Helper()
	all, err := r.Snapshots(t.Context())
	must(t, err)
	for _, s := range all {
		_, _, err := r.Verify(t.Context(), s.ID, ReadOptions{})
		must(t, err)
		ids = append(ids, s.ID)
	}
	return ids
}

func fails(t testing.TB, err, want error, text string) {
	t.Helper()
	if err == nil || want != nil && !errors.Is(err, want) || !strings.Contains(err.Error(), text) {
		t.Fatalf("got %v; want %v with %q", err, want, text)
	}
}
