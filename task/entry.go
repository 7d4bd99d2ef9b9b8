package task

import (
	"context"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// entry is the worker's state for one task, or for one container whose task is unknown.
type entry struct {
	id              string
	assignment      *api.Assignment // nil if the managers do not assign the task to this node
	status          status
	reported        bool // the status has been reported since the daemon started
	mustReportAgain bool // the managers are waiting for a status report, even if the status has not changed

	drainDeadline time.Time // until when stopping the task waits for connection draining; zero if the task never had to wait
	// when this daemon process was told to stop the task; zero if the request came before the daemon started,
	// or never
	stopAt time.Time
	// how long the engine has needed to stop the container
	stopTook time.Duration

	container *Container
	seen      bool // the container field has been refreshed since the engine was last connected
	ran       bool // the container was seen running since the daemon started
	pulled    bool
	resumes   bool   // the task is to start again after a reboot, and has not run since the host booted
	held      string // why the task must not start again after a reboot

	hooks      hookState
	unassigned *api.Assignment // the last assignment of a task that has none any more, for its pre_stop hooks and mounts

	group   groupEntry
	writers writerCheck

	busy   action
	cancel context.CancelFunc // cancels the action in progress (busy)
	again  bool               // the container may have changed during the action in progress
	queued action

	tries   int
	retryAt time.Time
}

// saw records the observed state of the task's container. sure means that the observation is complete and up to date.
func (e *entry) saw(c *Container, sure bool) {
	e.container, e.seen = c, sure
	e.ran = e.ran || c != nil && c.Phase == Running
	e.resumes = e.resumes && !e.ran
}

func (e *entry) desired() swarm.TaskState {
	if e.assignment == nil {
		return unlisted
	}
	return e.assignment.Task.DesiredState
}

// restartsInPlace reports whether an action restarts a container that was running before.
func (e *entry) restartsInPlace(do action) bool {
	return (do == start || do == postStart) && e.status.State == swarm.TaskStateRunning
}
