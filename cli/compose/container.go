package compose

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/go-units"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// This file presents tasks as the containers of Compose, which restarts a container where the cluster replaces a task.

// The states of Docker's containers that a task can have.
const (
	stateCreated    = "created"
	stateRunning    = "running"
	stateRestarting = "restarting"
	stateExited     = "exited"
)

// container is a task of a service.
type container struct {
	swarm.Task
	// service is the name in the Compose files. name is the name by which all shoal commands know the task.
	service, name string
	// index counts the replicas from 1. It is 0 for a one-off task.
	index int
	state string
	// exitCode is that of the previous task if the state is stateRestarting.
	exitCode int
}

// replica identifies the tasks that replace each other.
type replica struct {
	slot int
	node string
}

func newDeployed(service swarm.Service, key string, tasks []swarm.Task) *deployed {
	s := &deployed{Service: service, key: key}
	slices.SortFunc(tasks, func(a, b swarm.Task) int { return cmp.Or(a.CreatedAt.Compare(b.CreatedAt), cmp.Compare(a.ID, b.ID)) })
	histories := map[replica][]swarm.Task{}
	for _, t := range tasks {
		switch kind := t.Labels[api.OneOffLabel]; {
		case kind != "":
			s.oneOffs = append(s.oneOffs, s.newContainer(t, kind+"."+t.ID, 0))
		case api.Global(service.Spec.Mode):
			histories[replica{node: t.NodeID}] = append(histories[replica{node: t.NodeID}], t)
		default:
			histories[replica{slot: t.Slot}] = append(histories[replica{slot: t.Slot}], t)
		}
	}
	compare := func(a, b replica) int { return cmp.Or(cmp.Compare(a.slot, b.slot), cmp.Compare(a.node, b.node)) }
	// Slots can have gaps after scaling down, and those of jobs start at 0. Scripts expect the indexes 1 to n.
	for _, r := range slices.SortedFunc(maps.Keys(histories), compare) {
		index := len(s.containers) + 1
		var history []container
		for _, t := range histories[r] {
			history = append(history, s.newContainer(t, cmp.Or(r.node, strconv.Itoa(r.slot)), index))
		}
		s.tasks = append(s.tasks, history...)
		if c := currentOf(history); c.state == stateRunning || c.DesiredState != swarm.TaskStateRemove {
			s.containers = append(s.containers, c)
		}
	}
	// An exited task can remain in a slot that was scaled away.
	if mode := service.Spec.Mode; mode.Replicated != nil {
		for i := len(s.containers) - 1; i >= 0 && len(s.containers) > api.Replicas(mode); i-- {
			if s.containers[i].state == stateExited {
				s.containers = slices.Delete(s.containers, i, i+1)
			}
		}
	}
	return s
}

func (s *deployed) newContainer(t swarm.Task, place string, index int) container {
	c := container{Task: t, service: s.key, name: s.Spec.Name + "." + place, index: index, state: stateCreated}
	status := t.Status.ContainerStatus
	switch state := t.Status.State; {
	case api.Terminal(state):
		c.state = stateExited
		if status != nil {
			c.exitCode = status.ExitCode
		}
		if c.exitCode <= 0 && (state == swarm.TaskStateFailed || state == swarm.TaskStateRejected) {
			c.exitCode = 1 // The task has failed in another way than by its exit code, for example before it had a container.
		}
	case state == swarm.TaskStateRunning, state == swarm.TaskStateStarting && status != nil && status.PID != 0:
		c.state = stateRunning // A task is starting until its health check passes.
	}
	return c
}

// currentOf returns the task that stands for a replica, whose tasks are sorted by age.
func currentOf(history []container) container {
	// During an update, the old task serves until the new task is ready.
	for _, c := range slices.Backward(history) {
		if c.Status.State == swarm.TaskStateRunning && api.Before(c.DesiredState, swarm.TaskStateShutdown) {
			return c
		}
	}
	last := history[len(history)-1]
	if len(history) == 1 {
		return last
	}
	previous := history[len(history)-2]
	neverStarted := last.Status.State == swarm.TaskStateShutdown && last.Status.ContainerStatus == nil
	switch {
	case neverStarted, last.state == stateCreated && previous.state == stateRunning:
		return previous
	case last.state == stateCreated && previous.endedAlone():
		last.state, last.exitCode = stateRestarting, previous.exitCode
	}
	return last
}

// endedAlone reports whether a task has ended without the cluster stopping it.
func (c container) endedAlone() bool {
	return c.state == stateExited && c.Status.State != swarm.TaskStateShutdown
}

// shortName returns the name that Compose prints before the lines of a log, such as web-1.
func (c container) shortName() string { return c.service + "-" + strconv.Itoa(c.index) }

// logName returns the name that selects the logs of the container, and if possible of its predecessors.
func (c container) logName() string {
	if c.Slot == 0 || c.JobIteration != nil {
		return c.ID
	}
	return c.name
}

// id returns the ID of the engine's container, or of the task as long as it has none.
func (c container) id() string {
	if status := c.Status.ContainerStatus; status != nil && status.ContainerID != "" {
		return status.ContainerID
	}
	return c.ID
}

func (c container) spec() swarm.ContainerSpec {
	return *cmp.Or(c.Spec.ContainerSpec, &swarm.ContainerSpec{})
}

// health returns the state of the health check that the Compose files declare, or "". An unhealthy task is replaced.
func (c container) health() string {
	check := c.spec().Healthcheck
	switch {
	case c.state != stateRunning || check == nil || slices.Equal(check.Test, []string{"NONE"}):
		return ""
	case c.Status.State == swarm.TaskStateStarting:
		return "starting"
	}
	return "healthy"
}

// status returns the column STATUS of "docker ps".
func (c container) status(now time.Time) string {
	since := units.HumanDuration(now.Sub(c.Status.Timestamp))
	switch {
	case c.state == stateExited:
		return fmt.Sprintf("Exited (%d) %s ago", c.exitCode, since)
	case c.state == stateRestarting:
		return fmt.Sprintf("Restarting (%d) %s ago", c.exitCode, since)
	case c.state == stateCreated:
		return "Created"
	case c.health() == "starting":
		return "Up " + since + " (health: starting)"
	case c.health() != "":
		return "Up " + since + " (healthy)"
	}
	return "Up " + since
}

// isStopping reports whether a container still runs, although the cluster has told it to stop.
func (c container) isStopping() bool {
	return c.state == stateRunning && !api.Before(c.DesiredState, swarm.TaskStateShutdown)
}
