package docker

import (
	"strconv"
	"sync"
	"time"

	"github.com/docker/docker/api/types/events"

	"github.com/shoal-cluster/shoal/task"
)

// containerExits records how containers exited, based on the engine's events. Since Docker 24, an engine that is
// shutting down refuses requests, but its open event stream still reports the exit of each container. Without
// these records, the managers would assume that the tasks were lost with the node, and would not learn that
// the tasks were stopped.
type containerExits struct {
	mu sync.Mutex
	of map[string]*task.Container // keyed by container ID
}

func newContainerExits() *containerExits { return &containerExits{of: map[string]*task.Container{}} }

// note records the exit information in a container event. It deletes the record when the container is started
// again or removed.
func (e *containerExits) note(m *events.Message) {
	e.mu.Lock()
	defer e.mu.Unlock()
	switch m.Action {
	case events.ActionStart, events.ActionDestroy:
		delete(e.of, m.Actor.ID)
	case events.ActionOOM: // the OOM event arrives before the die event
		e.of[m.Actor.ID] = &task.Container{OOMKilled: true}
	case events.ActionDie:
		code, err := strconv.Atoi(m.Actor.Attributes["exitCode"])
		if err != nil {
			return
		}
		was := e.of[m.Actor.ID]
		e.of[m.Actor.ID] = &task.Container{
			ID: m.Actor.ID, TaskID: m.Actor.Attributes[labelTaskID], Phase: task.Exited,
			ExitCode: code, OOMKilled: was != nil && was.OOMKilled, FinishedAt: time.Unix(0, m.TimeNano),
		}
	}
}

// get returns the recorded state of an exited container, or nil if the container is not known to have exited.
func (e *containerExits) get(id string) *task.Container {
	e.mu.Lock()
	defer e.mu.Unlock()
	if c := e.of[id]; c != nil && c.Phase == task.Exited {
		out := *c
		return &out
	}
	return nil
}

// clear deletes all recorded container exits. It is needed when events were missed, because containers may
// have started again.
func (e *containerExits) clear() {
	e.mu.Lock()
	defer e.mu.Unlock()
	clear(e.of)
}
