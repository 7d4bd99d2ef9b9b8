package volume

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/atomicfile"
	"github.com/shoal-cluster/shoal/task"
)

// Executor refuses to create or start a container whose volume has lost its data, because the application
// would initialize the empty directory. Executor also keeps the metadata records of volumes up to date as
// containers start and exit.
type Executor struct {
	task.Executor
	Disks  PathDisks
	Gate   *StartGate
	engine Engine
	node   string // this node's hostname

	mu         sync.Mutex
	containers map[string][]api.TaskVolume // the volumes and host paths of each known container, by container ID
}

// NewExecutor returns an Executor that checks volumes and delegates all container operations to inner.
func NewExecutor(inner task.Executor, engine Engine) *Executor {
	node, _ := os.Hostname() // the hostname is only used in messages, so an error can be ignored
	inner = watchWrites(inner, engine)
	return &Executor{
		Executor:   watchNewData(inner, engine),
		Gate:       &StartGate{},
		engine:     engine,
		node:       node,
		containers: map[string][]api.TaskVolume{},
	}
}

// Create implements task.Executor.
func (e *Executor) Create(ctx context.Context, s *api.NodeState, a *api.Assignment) (id string, warnings []api.Note, err error) {
	if err := e.engine.CheckRunning(ctx); err != nil { // The errors of an engine that is stopping would count against the task.
		return "", nil, err
	}
	for _, p := range a.Task.Data().HostPaths {
		if err := e.Disks.claim(p.HostPath, s.Node.Description.Hostname); err != nil {
			return "", nil, err
		}
	}
	var notes []api.Note
	var created []string
	for _, v := range a.Task.HomeVolumes() {
		isNew, err := e.checkExpectedData(ctx, v, a, s.Node.Description.Hostname)
		if err != nil {
			return "", nil, err
		}
		if isNew {
			created = append(created, v.Name)
		}
		if v.Notice != "" {
			text := fmt.Sprintf("%svolume %s is %s", api.DataNotice, v.Name, v.Notice)
			notes = append(notes, api.Note{Text: text, Code: api.ReasonEarlierData, Name: v.Name})
		}
	}
	// A volume's options cannot change later, when a move or failover brings the data into it.
	for _, name := range a.UnfollowedVolumes {
		switch _, err := e.engine.Volume(ctx, name); {
		case errdefs.IsNotFound(err):
			created = append(created, name)
		case err != nil:
			return "", nil, err
		}
	}
	id, warnings, err = e.Executor.Create(ctx, s, withMountOptions(a, created))
	if err == nil {
		e.remember(id, a.Task.PinnedData())
	}
	return id, append(notes, warnings...), err
}

// checkExpectedData returns an error if a volume does not have the data that a task needs. isNew is true if the volume
// does not exist yet and the engine will create it.
func (e *Executor) checkExpectedData(ctx context.Context, want api.TaskVolume, a *api.Assignment, node string) (isNew bool, err error) {
	found, err := e.engine.Volume(ctx, want.Name)
	v, missing := local{found, want.Name}, errdefs.IsNotFound(err)
	switch {
	case err != nil && !missing:
		return false, err
	case want.Arriving && missing:
		return false, e.reserve(ctx, want.Name, a)
	case want.Arriving:
		return false, nil
	case want.Expected && (missing || v.dataMovedAway()):
		return false, missingError(want.Name, node, api.VolumeRemoved)
	case missing:
		return true, nil
	}
	if v.dataMovedAway() {
		if err := v.forgetRecord(); err != nil {
			return false, err
		}
	}
	if err := v.forgetLeft(); err != nil {
		return false, err
	}
	return false, v.claim(want, node)
}

// missingError returns the error for a task whose volume has lost its data. The message suggests no specific
// fix, because only the leader knows which fixes apply.
func missingError(name, node, why string) error {
	err := fmt.Errorf("%s; \"shoal volume ls\" shows the options", api.VolumeMissing(name, node, why))
	return api.WithReason(err, api.Reason{Code: api.ReasonVolumeMissing})
}

// claim returns an error if the volume has lost its data. Otherwise it copies the data identity, which says
// which version of the volume's data the task expects, to the volume's metadata record.
func (v local) claim(want api.TaskVolume, node string) error {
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
	// A failure to write the volume's record, for example on a full disk, must not prevent the task from starting.
	_, _ = v.editRecord(func(r *record) {
		if !want.Data.IsUnset() {
			r.assign(want.Data)
		}
		loss = r.see(v.look())
	})
	if loss != "" {
		return missingError(v.name, node, loss)
	}
	return nil
}

// Start implements task.Executor. It checks the volumes again, because a container may start long after it
// was created, or a second time after a reboot.
func (e *Executor) Start(ctx context.Context, containerID string) error {
	leave, err := e.Gate.enter(ctx, e.engine)
	if err != nil {
		return err
	}
	defer leave()
	volumes, err := e.volumesOf(ctx, containerID)
	if err != nil {
		return err
	}
	// A volume can get its home node after the task was created, so the task's own list is not enough for the gate.
	names, err := e.engine.ContainerVolumes(ctx, containerID)
	if err != nil {
		return err
	}
	for _, want := range volumes {
		if err := e.checkBeforeStart(ctx, want); err != nil {
			return err
		}
		if want.HostPath == "" && !slices.Contains(names, want.Name) {
			names = append(names, want.Name)
		}
	}
	if err := e.Gate.resume(ctx, e.engine, names); err != nil {
		return err
	}
	return e.Executor.Start(ctx, containerID)
}

func (e *Executor) checkBeforeStart(ctx context.Context, want api.TaskVolume) error {
	if want.HostPath != "" {
		return e.Disks.claim(want.HostPath, e.node)
	}
	found, err := e.engine.Volume(ctx, want.Name)
	if err != nil {
		return err
	}
	if device := filepath.Clean(found.HostPath); e.Disks.mountPoint(device) != "" {
		return e.Disks.claim(device, e.node)
	}
	v := local{found, want.Name}
	if want.Arriving && v.dataMovedAway() { // the volume's data was removed before the container was created
		return missingError(want.Name, e.node, api.VolumeRemoved)
	}
	return v.claim(want, e.node)
}

// Inspect implements task.Executor.
func (e *Executor) Inspect(ctx context.Context, containerID string) (*task.Container, error) {
	c, err := e.Executor.Inspect(ctx, containerID)
	switch {
	case err == nil && c.Phase == task.Running:
		e.Gate.policies.Store(containerID, stopPolicy{signal: c.StopSignal, grace: c.StopGrace})
	case err == nil && c.Phase == task.Exited:
		e.exited(ctx, containerID)
	case errdefs.IsNotFound(err):
		e.exited(ctx, containerID)
		e.forget(containerID)
	}
	return c, err
}

// exited records whether an exited container has left data in its volumes. After an error, the next inventory does that.
func (e *Executor) exited(ctx context.Context, containerID string) {
	volumes, _ := e.volumesOf(ctx, containerID)
	for _, want := range volumes {
		if want.HostPath != "" {
			continue
		}
		found, err := e.engine.Volume(ctx, want.Name)
		if v := (local{found, want.Name}); err == nil && !v.dataMovedAway() {
			v.observe()
		}
	}
}

// volumesOf returns the volumes of a container. If the container was created before the daemon restarted,
// only the names of the volumes are known, and the host paths whose disks are remembered.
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
	c, err := e.Executor.Inspect(ctx, containerID)
	if err != nil {
		return nil, err
	}
	for _, path := range c.Writes {
		if e.Disks.mountPoint(path) != "" {
			volumes = append(volumes, api.TaskVolume{HostPath: path})
		}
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
	e.Gate.policies.Delete(containerID)
	e.mu.Lock()
	defer e.mu.Unlock()
	delete(e.containers, containerID)
}

// reserve creates the volume that the engine would otherwise create for a container, and marks the volume as
// not having its data. The data is expected to be moved here, but may never arrive.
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
