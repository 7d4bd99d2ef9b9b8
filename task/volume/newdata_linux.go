package volume

import (
	"context"
	"io/fs"
	"math"
	"path/filepath"
	"sync"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/task"
)

// newDataWatcher is an executor that reports which empty volumes and host paths a container has filled before it exited.
// Many applications initialize only an empty directory, so after a failure the next task uses whatever the first one left.
type newDataWatcher struct {
	task.Executor
	engine Engine

	mu      sync.Mutex
	watched map[string][]newData // by container ID
}

// newData is a volume or a host path that was empty before a container was created.
type newData struct {
	name, dir string
	// imageFiles is the number of files that the engine has copied from the image.
	imageFiles int
}

func watchNewData(inner task.Executor, engine Engine) *newDataWatcher {
	return &newDataWatcher{Executor: inner, engine: engine, watched: map[string][]newData{}}
}

// Create implements task.Executor.
func (w *newDataWatcher) Create(ctx context.Context, s *api.NodeState, a *api.Assignment) (id string, warnings []api.Note, err error) {
	empty := w.emptyVolumes(ctx, a.Task)
	id, warnings, err = w.Executor.Create(ctx, s, a)
	if err != nil {
		return id, warnings, err
	}
	var all []newData
	for _, name := range empty {
		if found, err := w.engine.Volume(ctx, name); err == nil {
			all = append(all, newData{name: name, dir: found.Dir, imageFiles: countFiles(found.Dir, math.MaxInt)})
		}
	}
	for _, p := range a.Task.Data().HostPaths {
		if countFiles(p.HostPath, 1) == 0 {
			all = append(all, newData{name: p.HostPath, dir: p.HostPath})
		}
	}
	if len(all) > 0 {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.watched[id] = all
	}
	return id, warnings, nil
}

// emptyVolumes returns the volumes of a task that have no files, or do not exist yet.
func (w *newDataWatcher) emptyVolumes(ctx context.Context, t *api.Task) (names []string) {
	for _, v := range t.HomeVolumes() {
		found, err := w.engine.Volume(ctx, v.Name)
		isEmpty := errdefs.IsNotFound(err) || err == nil && found.Driver == "" && countFiles(found.Dir, 1) == 0
		if isEmpty && !v.Arriving {
			names = append(names, v.Name)
		}
	}
	return names
}

// Inspect implements task.Executor.
func (w *newDataWatcher) Inspect(ctx context.Context, containerID string) (*task.Container, error) {
	c, err := w.Executor.Inspect(ctx, containerID)
	w.mu.Lock()
	watched := w.watched[containerID]
	if errdefs.IsNotFound(err) {
		delete(w.watched, containerID)
	}
	w.mu.Unlock()
	if err != nil || c.Phase != task.Exited || len(watched) == 0 {
		return c, err
	}
	exited := *c
	for _, d := range watched {
		if countFiles(d.dir, d.imageFiles+1) > d.imageFiles {
			exited.NewData = append(exited.NewData, d.name)
		}
	}
	return &exited, nil
}

// countFiles counts the regular files in a directory tree, up to a limit. It skips what it cannot read.
func countFiles(dir string, limit int) (n int) {
	_ = filepath.WalkDir(dir, func(_ string, d fs.DirEntry, err error) error {
		if err == nil && d.Type().IsRegular() {
			n++
		}
		if n >= limit {
			return fs.SkipAll
		}
		return nil
	})
	return n
}
