package volume

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/containerd/errdefs"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/task"
	"github.com/shoal-cluster/shoal/task/volume/mirror"
	"github.com/shoal-cluster/shoal/task/volume/tree/treetest"
)

var must = treetest.Must

// engine is a fake engine that keeps volumes in a directory, as Docker's local driver does.
type engine struct {
	isStopping atomic.Bool // The engine refuses new connections.

	t   *testing.T
	dir string
	// held counts the containers in which no command may start.
	held atomic.Int32

	mu       sync.Mutex
	users    map[string][]task.VolumeUser
	stopped  map[string]bool     // volumes that a stopped container uses
	prunable map[string]bool     // volumes without api.PruneGuardOption
	mounts   map[string][]string // the volumes of each container
	leaving  int                 // how many removals of a volume fail because its container is still being removed
	calls    int
	failAt   int // the number of the first call that fails, along with all later calls; 0 for none
}

func newAgent(t *testing.T) (*Agent, *engine) {
	e := &engine{t: t, dir: t.TempDir(), users: map[string][]task.VolumeUser{}, stopped: map[string]bool{}, prunable: map[string]bool{}, mounts: map[string][]string{}}
	a := New(Config{Engine: e, State: func() *api.NodeState { return nil }, Log: zap.NewNop()})
	a.usedPercent = func(string) float64 { return 0 }
	return a, e
}

func (e *engine) HoldExecs(_ context.Context, ids []string) func() {
	e.held.Add(int32(len(ids)))
	return func() { e.held.Add(-int32(len(ids))) }
}

func (e *engine) CheckRunning(context.Context) error {
	if e.isStopping.Load() {
		return errdefs.ErrUnavailable
	}
	return nil
}

func (e *engine) call() error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.calls++; e.failAt > 0 && e.calls >= e.failAt {
		return errdefs.ErrUnavailable
	}
	return nil
}

func (e *engine) data(name string) string { return filepath.Join(e.dir, name, "_data") }

func (e *engine) describe(name string) task.Volume {
	e.mu.Lock()
	defer e.mu.Unlock()
	return task.Volume{Name: name, Dir: e.data(name), Labels: map[string]string{ownerLabel: "any"}, Prunable: e.prunable[name]}
}

func (e *engine) Volumes(context.Context) (all []task.Volume, err error) {
	entries, err := os.ReadDir(e.dir)
	for _, entry := range entries {
		all = append(all, e.describe(entry.Name()))
	}
	return all, errors.Join(err, e.call())
}

func (e *engine) ContainerVolumes(_ context.Context, id string) ([]string, error) {
	return e.mounts[id], e.call()
}

func (e *engine) Volume(_ context.Context, name string) (task.Volume, error) {
	err := e.call()
	if err == nil && !exists(filepath.Join(e.dir, name)) {
		err = errdefs.ErrNotFound
	}
	return e.describe(name), err
}

func (e *engine) CreateVolume(_ context.Context, name string, _ map[string]string) (task.Volume, error) {
	err := e.call()
	if err == nil && !exists(filepath.Join(e.dir, name)) {
		err = os.MkdirAll(e.data(name), 0o755)
	}
	return e.describe(name), err
}

func (e *engine) RemoveVolume(_ context.Context, name string) error {
	if err := e.call(); err != nil {
		return err
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.leaving--; e.stopped[name] || e.leaving >= 0 {
		return errdefs.ErrConflict
	}
	delete(e.prunable, name)
	return os.RemoveAll(filepath.Join(e.dir, name))
}

func (e *engine) VolumeUsers(_ context.Context, name string) ([]task.VolumeUser, error) {
	return e.users[name], e.call()
}

func (e *engine) PathUsers(_ context.Context, hostPath string) ([]task.VolumeUser, error) {
	return e.users[hostPath], e.call()
}

func (e *engine) RootDir(context.Context) (string, error)     { return e.dir, e.call() }
func (e *engine) Shell(context.Context, string, string) error { return errors.ErrUnsupported }

// put writes a single file with the given text into a volume.
func (e *engine) put(name, text string) {
	must(e.t, os.MkdirAll(e.data(name), 0o755), os.WriteFile(filepath.Join(e.data(name), "file"), []byte(text), 0o644))
}

// text returns the text that put wrote, or "" if the volume does not have the file.
func (e *engine) text(name string) string {
	text, _ := os.ReadFile(filepath.Join(e.data(name), "file"))
	return string(text)
}

// putCopy creates a replica of a volume that has a single file with the given text.
func (e *engine) putCopy(name, version, text string) {
	dir := e.data(copyPrefix + name)
	must(e.t, os.MkdirAll(filepath.Join(dir, dataDir), 0o755), os.WriteFile(filepath.Join(dir, dataDir, "file"), []byte(text), 0o644))
	_, err := mirror.Adopt(e.t.Context(), dir, version)
	must(e.t, err)
}

func run(t *testing.T, a *Agent, job api.VolumeJob, names ...string) (api.JobResult, error) {
	for _, name := range names {
		job.Volumes = append(job.Volumes, api.JobVolume{Name: name})
	}
	return a.Run(t.Context(), job, new(atomic.Uint64))
}
