package task

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"shoal/internal/api"
	"shoal/task/lease"
)

// Texts that users of Docker Swarm know, and that tools look for.
const (
	errUnhealthy  = "dockerexec: unhealthy container"
	errRemoved    = "container was removed outside of shoal"
	errNotRunning = "container is not running"
	errCut        = "stopped with its engine"
	errStopped    = "container was stopped outside of shoal"
	oomKilled     = "OOM killed"
)

// unlisted is the desired state of a task that the managers no longer list.
const unlisted swarm.TaskState = ""

// action is one thing that can be done with a task's container.
type action int

const (
	nothing action = iota
	inspect
	pull
	create
	start
	stop
	remove
	forget // nothing is left of the task
)

func (a action) String() string {
	return [...]string{"nothing", "inspect", "pull", "create", "start", "stop", "remove", "forget"}[a]
}

// status is what is known of a task. Its Err is only for people: the managers write to
// it, too, and no decision depends on it.
type status struct {
	swarm.TaskStatus
	// Unhealthy is set once a running container was found unhealthy: it must stop.
	Unhealthy bool `json:",omitempty"`
	// Exposed is the container's; see there.
	Exposed uint16 `json:",omitempty"`
	// Listening is the container's; see there.
	Listening *api.Listening `json:",omitempty"`
	// Restarts is the number of consecutive restarts in place.
	Restarts int `json:",omitempty"`
	// RestartedAt lists their times, within the restart policy's window.
	RestartedAt []time.Time `json:",omitempty"`
	// Warning is the engine's warning when it created the container. The task's
	// messages repeat it until the task ends.
	Warning string `json:",omitempty"`
}

func statusOf(t *api.Task) status {
	return status{TaskStatus: t.Status, Unhealthy: t.Unhealthy, Exposed: t.Exposed, Listening: t.Listening}
}

// situation is everything that the next step of a task depends on.
type situation struct {
	desired   swarm.TaskState
	status    status     // last known and reported
	container *Container // nil if there is none
	cut       bool       // the container ended because its engine stopped
	pulled    bool       // the image was pulled, or found locally
	hold      time.Time  // until when a stop waits for other nodes; zero if it need not wait
	job       bool       // the task is to complete, once
	first     bool       // the container ended before this node was told to stop it
	exclusive bool       // it runs only with a lease
	lease     lease.State

	offlineSince time.Time // since when no manager is connected to this node; zero while one is
	replaced     bool      // the host has booted without managers, who do not wait for this task
	resumes      bool      // see entry
	confirmed    bool      // the managers have sent a state
	policy       *swarm.RestartPolicy
	attempts     int         // consecutive attempts in the slot, as counted by the managers
	restarts     []time.Time // of the slot, within the policy's window
}

// step is one step in the life of a task: a status change, or an action on its
// container. The zero step means that there is nothing to do.
type step struct {
	status *status
	do     action
	at     time.Time // when to look again if there is nothing to do; zero if only a change matters
}

// next decides one step. It never leads from a state to an earlier one.
func next(s situation, now time.Time) step {
	switch {
	case s.desired == unlisted:
		return cleanUp(s)
	case api.Terminal(s.status.State):
		// However the task ended, its container must not keep running.
		if s.running() {
			return step{do: stop}
		}
		return step{}
	case stopWanted(s.desired):
		switch {
		case s.running() && now.Before(s.hold):
			return step{at: s.hold}
		case s.running():
			return step{do: stop}
		case s.job && s.first && s.status.State == swarm.TaskStateRunning:
			return s.observe(now) // whether it completed decides whether it runs again
		}
		return s.become(swarm.TaskStateShutdown, "shutdown", "", now)
	}
	if st, ok := s.withoutLease(now); ok {
		return st
	}
	if st := s.observe(now); st.status != nil || st.do != nothing || !st.at.IsZero() {
		return st
	}
	return s.advance(now)
}

// cleanUp removes what is left of a task that the managers do not list.
func cleanUp(s situation) step {
	switch {
	case s.container == nil:
		return step{do: forget}
	case s.running():
		return step{do: stop}
	}
	return step{do: remove}
}

// observe makes the status follow the container.
func (s situation) observe(now time.Time) step {
	c, state := s.container, s.status.State
	if c == nil {
		if api.Before(state, swarm.TaskStateReady) {
			return step{} // not created yet
		}
		return s.become(swarm.TaskStateFailed, s.status.Message, errRemoved, now)
	}
	switch c.Phase {
	case Created:
		switch {
		case state == swarm.TaskStateRunning:
			return s.become(swarm.TaskStateFailed, s.status.Message, errNotRunning, now)
		case state == swarm.TaskStateStarting && c.Error != "":
			return s.become(swarm.TaskStateFailed, s.status.Message, startFailed(c.Error), now)
		}
	case Running:
		switch {
		case s.status.Unhealthy:
			return step{do: stop}
		case c.Health == Unhealthy:
			// The state stays until the container has stopped: an earlier replacement
			// would find its ports and volumes in use. The managers only stop sending
			// it traffic.
			st := s.become(state, "stopping", unhealthy(c), now)
			st.status.Unhealthy = true
			return st
		case c.Health == Starting && api.Before(state, swarm.TaskStateRunning):
			if state != swarm.TaskStateStarting {
				return s.become(swarm.TaskStateStarting, "starting", c.PortError, now)
			}
			return s.observePorts()
		case api.Before(state, swarm.TaskStateRunning):
			return s.become(swarm.TaskStateRunning, "started", c.PortError, now)
		case state == swarm.TaskStateRunning && s.otherProcess():
			return s.become(state, s.status.Message, s.status.Err, now)
		case api.WithImageVolumes(s.status.Message, c.ImageVolumes) != s.status.Message:
			// An earlier release started the container, and did not report these.
			return s.become(state, s.status.Message, s.status.Err, s.status.Timestamp)
		default:
			return s.observePorts()
		}
	case Exited:
		if s.restartable() {
			return s.restart(now)
		}
		at := now
		if !c.FinishedAt.IsZero() {
			at = c.FinishedAt
		}
		switch {
		case state == swarm.TaskStateStarting && c.Error != "":
			return s.become(swarm.TaskStateFailed, s.status.Message, startFailed(c.Error), at)
		case s.status.Unhealthy:
			return s.become(swarm.TaskStateFailed, "started", exitError(c, unhealthy(c)), at)
		case c.ExitCode == 0 && s.cut:
			return s.become(swarm.TaskStateFailed, "started", errCut, at)
		case c.ExitCode == 0 && c.Signalled:
			return s.become(swarm.TaskStateFailed, "started", errStopped, at)
		case c.ExitCode == 0:
			return s.become(swarm.TaskStateComplete, "finished", "", at)
		}
		return s.become(swarm.TaskStateFailed, "started", exitError(c, ""), at)
	}
	return step{}
}

// observePorts makes the status follow the ports of a container. The task stays in its state, and
// so keeps the time of that.
func (s situation) observePorts() step {
	c := s.container
	if c.Listening == nil || c.Listening.Equal(s.status.Listening) {
		return step{}
	}
	return s.become(s.status.State, s.status.Message, c.PortError, s.status.Timestamp)
}

// advance takes a healthy task one step towards its desired state.
func (s situation) advance(now time.Time) step {
	switch state := s.status.State; {
	case api.Before(state, swarm.TaskStateAccepted):
		return s.become(swarm.TaskStateAccepted, "accepted", "", now)
	case api.Before(state, swarm.TaskStateReady):
		if s.container == nil && !s.pulled {
			return step{do: pull}
		}
		// An existing container may lack networks, if the daemon ended while creating
		// it.
		return step{do: create}
	case state == swarm.TaskStateReady, state == swarm.TaskStateStarting:
		if s.container.Phase == Created && !api.Before(s.desired, swarm.TaskStateRunning) && s.mayStart() {
			return step{do: start}
		}
	}
	return step{}
}

// begun returns the status of a task when an action on it begins.
func (s situation) begun(do action, now time.Time) step {
	switch {
	case (do == pull || do == create) && api.Before(s.status.State, swarm.TaskStatePreparing):
		return s.become(swarm.TaskStatePreparing, "preparing", "", now)
	case do == start && s.status.State == swarm.TaskStateRunning:
		return s.restarted(now)
	case do == start && api.Before(s.status.State, swarm.TaskStateStarting):
		return s.become(swarm.TaskStateStarting, "starting", "", now)
	}
	return step{}
}

// noted returns the status of a task whose pull has something to tell. Docker's clients show
// no message, but the error. The time stays that of the state.
func (s status) noted(text string) status {
	s.Message, s.Err = "preparing: "+brief(text), "image: "+brief(text)
	return s
}

// done returns the status that follows from the outcome of an action. Callers must not
// pass transient errors, which say nothing about the task.
func (s situation) done(do action, err error, now time.Time) step {
	if api.Terminal(s.status.State) || s.lease == lease.Lapsed { // next gives that as the reason
		return step{}
	}
	switch {
	case err == nil && do == pull && s.status.Err != "":
		st := s.status
		st.Message, st.Err = "preparing", ""
		return step{status: &st}
	case err == nil && do == create:
		return s.become(swarm.TaskStateReady, "prepared", "", now)
	case err != nil && (do == pull || do == create):
		return s.become(swarm.TaskStateRejected, "preparing", err.Error(), now)
	case do == start && s.status.State == swarm.TaskStateRunning:
		return step{} // the container is as before, and the start is retried later
	case err != nil && do == start:
		return s.become(swarm.TaskStateFailed, "starting", startFailed(err.Error()), now)
	}
	return step{}
}

// interrupts reports whether an action under way has become pointless. Only a pull is
// worth canceling: the engine finishes anything else, and a caller that stops waiting
// does not learn the outcome.
func interrupts(desired swarm.TaskState, doing action) bool {
	return doing == pull && (desired == unlisted || stopWanted(desired))
}

// stopWanted reports whether a desired state means that the task must not run.
// COMPLETE, the desired state of jobs, means the opposite.
func stopWanted(desired swarm.TaskState) bool {
	return !api.Before(desired, swarm.TaskStateShutdown)
}

// otherProcess reports whether the container was restarted since the status was
// recorded.
func (s situation) otherProcess() bool {
	was := s.status.ContainerStatus
	return was != nil && was.ContainerID == s.container.ID && s.container.PID != 0 && was.PID != s.container.PID
}

func (s situation) running() bool { return s.container != nil && s.container.Phase == Running }

// become returns the step to a new status, with details from the container.
func (s situation) become(state swarm.TaskState, message, err string, at time.Time) step {
	st := status{TaskStatus: swarm.TaskStatus{Timestamp: at.UTC(), State: state, Message: message, Err: brief(err)}, Restarts: s.status.Restarts, RestartedAt: s.status.RestartedAt, Warning: s.status.Warning, Listening: s.status.Listening}
	if c := s.container; c != nil {
		st.Warning = cmp.Or(c.Warning, st.Warning)
		st.ContainerStatus = &swarm.ContainerStatus{ContainerID: c.ID, PID: c.PID, ExitCode: c.ExitCode}
		st.PortStatus.Ports, st.Exposed = c.Ports, c.Exposed
		if c.Listening != nil {
			st.Listening = c.Listening
		}
	} else {
		st.ContainerStatus = s.status.ContainerStatus
	}
	if !api.Terminal(state) {
		st.Message = api.WithWarning(message, brief(st.Warning))
	}
	if c := s.container; c != nil { // also after the end: a job has no running task between two runs
		st.Message = api.WithImageVolumes(st.Message, c.ImageVolumes)
	}
	return step{status: &st}
}

// maxError limits an error's length, in bytes. Engines and runtimes quote their input;
// for a log or a table row the beginning is enough.
const maxError = 1 << 10

func brief(err string) string {
	if len(err) <= maxError {
		return err
	}
	return strings.ToValidUTF8(err[:maxError], "") + "..."
}

// unhealthy returns the error of an unhealthy container, with the output of its check.
func unhealthy(c *Container) string {
	if c.HealthOutput == "" {
		return errUnhealthy
	}
	return errUnhealthy + ": " + c.HealthOutput
}

func startFailed(why string) string { return "starting container failed: " + why }

// exitError returns why the end of a container is a failure. Cause is the problem that
// was found while it still ran.
func exitError(c *Container, cause string) string {
	switch {
	case c.ExitCode == 0:
		return cause
	case c.OOMKilled:
		cause = oomKilled
	case cause == "":
		cause = c.Error
	}
	if cause == "" {
		return fmt.Sprintf("task: non-zero exit (%d)", c.ExitCode)
	}
	return fmt.Sprintf("task: non-zero exit (%d): %s", c.ExitCode, cause)
}
