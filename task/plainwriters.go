package task

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// A task that must be the only writer of its data also waits for containers that are not tasks, as when the project still
// runs under Docker Compose. Only the engine knows these containers, so the check is an action. It comes before each
// start, and before a replacement is reported as prepared, so that an update does not stop the old task in vain.

// plainWriterInterval is the time between two checks while a task waits for a plain container.
const plainWriterInterval = time.Second

// PlainWriter is a running container that is not a task, and that writes to the data of a task.
type PlainWriter struct {
	Container string // Container is the container's name, or "" if there is no such container.
	Data      api.TaskVolume
}

// writerCheck is the result of the last check for plain writers.
type writerCheck struct {
	passed  bool // passed is reset by each start.
	waitFor PlainWriter
}

// soleData returns the data that a task must be the only writer of.
func soleData(t *api.Task) []api.TaskVolume {
	return slices.DeleteFunc(t.PinnedData(), func(v api.TaskVolume) bool { return !v.OneWriter })
}

// withWriterCheck returns checkWriters if that action has to come before the given one, and otherwise the given action.
func (l *loop) withWriterCheck(e *entry, do action) action {
	isDue := do == start && !e.writers.passed || do == create && e.writers.waitFor.Container != ""
	if isDue && e.container != nil && l.cfg.FindPlainWriter != nil && len(soleData(e.assignment.Task)) > 0 {
		return checkWriters
	}
	return do
}

func (w *Worker) findPlainWriter(ctx context.Context, a *api.Assignment, containerID string) (PlainWriter, error) {
	data := soleData(a.Task)
	if w.cfg.FindPlainWriter == nil || len(data) == 0 {
		return PlainWriter{}, nil
	}
	return w.cfg.FindPlainWriter(ctx, containerID, data)
}

// checkedWriters applies the result of a check, and reports whether the task has to wait.
func (l *loop) checkedWriters(e *entry, r result) (waits bool) {
	waits = r.writer.Container != ""
	// A prepared task may start much later, so only a check directly before the start counts.
	e.writers = writerCheck{passed: !waits && !api.Before(e.status.State, swarm.TaskStateReady), waitFor: r.writer}
	why := ""
	if waits {
		e.retryAt = time.Now().Add(plainWriterInterval)
		node := cmp.Or(l.state.Node, &api.Node{}).Description.Hostname
		why = r.writer.Data.WaitsForContainer(r.writer.Container, node)
	}
	l.showWait(e, why)
	return waits
}
