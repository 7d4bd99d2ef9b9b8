package volume

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"

	"github.com/containerd/errdefs"

	"shoal/internal/api"
	"shoal/internal/atomicfile"
	"shoal/task"
)

// Executor creates and starts no container whose volume has lost its data: the application would initialize
// the empty directory. It also keeps the records of volumes up to date as containers start and exit.
type Executor struct {
	task.Executor
	engine Engine
	node   string // this node's hostname

	mu         sync.Mutex
	containers map[string][]api.TaskVolume // the volumes of each container that has been seen
}

// NewExecutor returns an Executor that leaves the containers themselves to inner.
func NewExecutor(inner task.Executor, engine Engine) *Executor {
	node, _ := os.Hostname() // only for messages
	return &Executor{Executor: inner, engine: engine, node: node, containers: map[string][]api.TaskVolume{}}
}

// Create implements task.Executor.
func (e *Executor) Create(ctx context.Context, s *api.NodeState, a *api.Assignment) (id, warning string, err error) {
	var notes, created []string
	for _, v := range a.Task.Volumes {
		isNew, err := e.expect(ctx, v, a, s.Node.Description.Hostname)
		if err != nil {
			return "", "", err
		}
		if isNew {
			created = append(created, v.Name)
		}
		if v.Notice != "" {
			notes = append(notes, fmt.Sprintf("%svolume %s is %s", api.DataNotice, v.Name, v.Notice))
		}
	}
	id, warning, err = e.Executor.Create(ctx, s, withMountOptions(a, created))
	if err == nil {
		e.remember(id, a.Task.Volumes)
	}
	if warning != "" {
		notes = append(notes, warning)
	}
	return id, strings.Join(notes, "; "), err
}

// expect returns an error if a volume does not have the data that a task needs. isNew reports that the engine
// will create the volume.
func (e *Executor) expect(ctx context.Context, want api.TaskVolume, a *api.Assignment, node string) (isNew bool, err error) {
	found, err := e.engine.Volume(ctx, want.Name)
	v, missing := local{found, want.Name}, errdefs.IsNotFound(err)
	switch {
	case err != nil && !missing:
		return false, err
	case want.Arriving && missing:
		return false, e.reserve(ctx, want.Name, a)
	case want.Arriving:
		return false, nil
	case want.Expected && (missing || v.left()):
		return false, missingError(want.Name, node, api.VolumeRemoved)
	case missing:
		return true, nil
	}
	// A leader of release fffd74c has no other way to say that the user wants to start without the data.
	startsAnew := !want.Expected && want.Data.IsUnset()
	if v.left() || startsAnew && v.facts().Lost != "" {
		if err := v.forgetRecord(); err != nil {
			return false, err
		}
	}
	if err := v.forgetLeft(); err != nil {
		return false, err
	}
	return false, v.claim(want, node, "")
}

// missingError is the error of a task whose volume has lost its data. Only the leader knows which remedies apply.
func missingError(name, node, why string) error {
	return fmt.Errorf("%s; \"shoal volume ls\" says what you can do", api.VolumeMissing(name, node, why))
}

// claim returns an error if the volume has lost its data. Otherwise it records the task's identity for the
// data, and that a container starts, unless containerID is empty.
func (v local) claim(want api.TaskVolume, node, containerID string) error {
	if v.usable() != nil {
		return nil
	}
	was, recorded := v.record()
	if want.Identified && want.Data.Replaces(was.Data) {
		return missingError(v.name, node, api.VolumeRolledBack)
	}
	if !recorded && want.Identified && !v.hasData() {
		return missingError(v.name, node, api.VolumeRecreated)
	}
	if !recorded && want.Data.IsUnset() {
		return nil
	}
	var loss string
	// A record that cannot be written, as on a full disk, must not keep the task from starting.
	_, _ = v.editRecord(func(r *record) {
		if !want.Data.IsUnset() {
			r.assign(want.Data)
		}
		if !want.Data.IsUnset() || want.Arriving { // otherwise, the volume's settings are unknown
			r.MayShrink = want.MayShrink
		}
		if loss = r.see(v.look()); loss == "" && containerID != "" {
			r.started(containerID)
			r.Valued = r.Valued || want.Valued
		}
	})
	if loss != "" {
		return missingError(v.name, node, loss)
	}
	return nil
}

// Start implements task.Executor. It checks the volumes again, because a container may start long after it
// was created, or a second time after a reboot.
func (e *Executor) Start(ctx context.Context, containerID string) error {
	volumes, err := e.volumesOf(ctx, containerID)
	if err != nil {
		return err
	}
	for _, want := range volumes {
		found, err := e.engine.Volume(ctx, want.Name)
		if err != nil {
			return err
		}
		v := local{found, want.Name}
		if want.Arriving && v.left() { // the data was removed before the container was created
			return missingError(want.Name, e.node, api.VolumeRemoved)
		}
		if err := v.claim(want, e.node, containerID); err != nil {
			return err
		}
	}
	return e.Executor.Start(ctx, containerID)
}

// Inspect implements task.Executor.
func (e *Executor) Inspect(ctx context.Context, containerID string) (*task.Container, error) {
	c, err := e.Executor.Inspect(ctx, containerID)
	switch {
	case err == nil && c.Phase == task.Exited:
		e.exited(ctx, containerID)
	case errdefs.IsNotFound(err):
		e.exited(ctx, containerID)
		e.forget(containerID)
	}
	return c, err
}

// exited records what a container has left in its volumes. If that fails, a volume that is emptied later
// is taken for one that the container has emptied.
func (e *Executor) exited(ctx context.Context, containerID string) {
	volumes, _ := e.volumesOf(ctx, containerID)
	for _, want := range volumes {
		found, err := e.engine.Volume(ctx, want.Name)
		if err != nil {
			continue
		}
		v := local{found, want.Name}
		r, _ := v.record()
		if !slices.Contains(r.Containers, containerID) || v.left() {
			continue
		}
		// The exits of others may have been missed, as when the node left the swarm.
		ended := slices.DeleteFunc(r.Containers, func(id string) bool { return id != containerID && !e.hasExited(ctx, id) })
		// A task's container that is older than the record, as after an upgrade, is not listed in it.
		running, err := e.engine.VolumeUsers(ctx, want.Name)
		mayBeInUse := err != nil || slices.ContainsFunc(running, func(u task.VolumeUser) bool { return u.TaskID != "" })
		_, _ = v.editRecord(func(r *record) {
			r.see(v.look())
			for _, id := range ended {
				r.exited(id)
			}
			r.Idle = r.Idle && !mayBeInUse
		})
	}
}

func (e *Executor) hasExited(ctx context.Context, containerID string) bool {
	c, err := e.Executor.Inspect(ctx, containerID)
	return errdefs.IsNotFound(err) || err == nil && c.Phase == task.Exited
}

// volumesOf returns the volumes of a container. Of one that an earlier daemon created, only their names are known.
func (e *Executor) volumesOf(ctx context.Context, containerID string) ([]api.TaskVolume, error) {
	e.mu.Lock()
	volumes, known := e.containers[containerID]
	e.mu.Unlock()
	if known {
		return volumes, nil
	}
	names, err := e.engine.ContainerVolumes(ctx, containerID)
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		volumes = append(volumes, api.TaskVolume{Name: name})
	}
	e.remember(containerID, volumes)
	return volumes, nil
}

func (e *Executor) remember(containerID string, volumes []api.TaskVolume) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.containers[containerID] = volumes
}

func (e *Executor) forget(containerID string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	delete(e.containers, containerID)
}

// reserve creates the volume that the engine would create for a container, but as one without data: that may
// never arrive.
func (e *Executor) reserve(ctx context.Context, name string, a *api.Assignment) error {
	var labels map[string]string
	for _, m := range api.VolumeMounts(a.Task.ServiceID, &a.Revision.Spec, a.Task.Slot) {
		if m.Name == name {
			labels = m.Labels
		}
	}
	made, err := e.engine.CreateVolume(ctx, name, labels)
	if v := (local{made, name}); err == nil && !exists(v.beside(arrivedFile)) {
		return atomicfile.Write(v.beside(leftFile), nil, 0o600)
	}
	return err
}
