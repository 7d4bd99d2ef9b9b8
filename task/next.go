package task

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/task/lease"
)

// These are task error messages. Docker Swarm users know some of them, and tools match on them.
const (
	errUnhealthy         = "dockerexec: unhealthy container"
	errRemoved           = "container was removed outside of shoal"
	errNotRunning        = "container is not running"
	errStoppedWithEngine = "stopped with its engine"
	errStopped           = "container was stopped outside of shoal"
	oomKilled            = "OOM killed"
)

// unlisted is the desired state of a task that the managers no longer assign to this node.
const unlisted swarm.TaskState = ""

// action is an operation that the worker can perform on a task's container.
type action int

const (
	nothing action = iota
	inspect
	pull
	create
	checkWriters
	start
	postStart
	stop
	remove
	forget // the task has no container left, so drop its entry
)

func (a action) String() string {
	return [...]string{"nothing", "inspect", "pull", "create", "check", "start", "post-start", "stop", "remove", "forget"}[a]
}

// status is the worker's view of a task's status. Its Err field is for display only. The managers also write
// to that field, and no decision depends on it.
type status struct {
	swarm.TaskStatus
	// Reason is the reason for Err, if the managers need to know it.
	Reason *api.Reason `json:",omitempty"`
	// Unhealthy is set once the running container has been found unhealthy. The container must then be stopped.
	Unhealthy bool `json:",omitempty"`
	// AwaitsHooks is set while the message says which lifecycle hooks the task waits for.
	AwaitsHooks bool `json:",omitempty"`
	// Exposed is the single TCP port that the container's image exposes, or 0. It is copied from Container.Exposed.
	Exposed uint16 `json:",omitempty"`
	// Listening is the result of checking which of the task's ports accept connections. It is copied from
	// Container.Listening.
	Listening *api.Listening `json:",omitempty"`
	// Restarts is the number of consecutive times that this node restarted the task's container in place.
	Restarts int `json:",omitempty"`
	// RestartedAt lists the times of the container's in-place restarts that are within the restart policy's window.
	RestartedAt []time.Time `json:",omitempty"`
	// Warning is the warning that the engine returned when it created the container. It is included in the
	// task's status message until the task exits.
	Warning string `json:",omitempty"`
	// Notes has all warnings in the status message, with their codes.
	Notes []api.Note `json:",omitempty"`
	// KeptVolumes is api.TaskData.KeptVolumes.
	KeptVolumes map[string]string `json:",omitempty"`
}

func statusOf(t *api.Task) status {
	return status{
		TaskStatus:  t.Status,
		Reason:      t.Reason.WithoutLastLines(),
		Unhealthy:   t.Unhealthy,
		Exposed:     t.Exposed,
		Listening:   t.Listening,
		KeptVolumes: t.Data().KeptVolumes,
	}
}

// situation holds all inputs that determine the next step of a task.
type situation struct {
	desired           swarm.TaskState
	status            status     // the task's last known and reported status
	container         *Container // nil if the task has no container
	stoppedWithEngine bool       // the container exited because its engine was stopped
	rebooted          bool       // the container was last seen running before the host booted
	pulled            bool       // the image was pulled, or found locally
	hold              time.Time  // until when stopping the task waits for connection draining; zero if it need not wait
	job               bool       // the task runs once, to completion
	first             bool       // the container exited before this node was told to stop it
	needsLease        bool       // the task may run only while it has a lease
	lease             lease.State
	lostOwner         bool // the container whose namespaces the task shares has exited, or is about to be stopped

	// healthyWithin is how long the task may run before its health check passes for the first time. If it is 0, the
	// check's own retries decide.
	healthyWithin  time.Duration
	mayConvertData bool // see api.TaskData.MayConvert
	// stopTook is how long the engine has needed to stop the container.
	stopTook time.Duration

	hooks        hookState
	postStartDue bool // the post_start hooks have yet to run

	offlineSince   time.Time // when this node lost its connection to the managers; zero while it is connected
	awaitsManagers bool      // the task may have been replaced while the daemon was not running
	held           bool      // the task must not start again after a reboot
	resumes        bool      // the task is to start again after a reboot, and has not run since the host booted
	confirmed      bool      // the managers have sent a desired state
	stale          bool      // the managers have sent no state since the connection to them was lost
	policy         *swarm.RestartPolicy
	spec           *swarm.ServiceSpec // the spec of the task's revision; nil if it is unknown
	attempts       int                // consecutive attempts in the slot, as counted by the managers
	restarts       []time.Time        // times of the slot's restarts within the restart policy's window
}

// step is one step in the life of a task: a status change, or an action on its
// container. The zero step means that there is nothing to do.
type step struct {
	status *status
	do     action
	at     time.Time // when to check the task again if there is nothing to do now; zero means only after a change
}

// next decides the next step of a task. It never moves a task back to an earlier state.
func next(s situation, now time.Time) step {
	switch {
	case s.desired == unlisted:
		return cleanUp(s)
	case api.Terminal(s.status.State):
		// Once a task is in a terminal state, for whatever reason, its container must not keep running.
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
			return s.observe(now) // report the real result, because whether the job task completed decides whether it runs again
		}
		return s.shutDown(now)
	}
	if s.lostOwner {
		return s.withoutOwner(now)
	}
	if st, ok := s.withoutLease(now); ok {
		return st
	}
	if st := s.observe(now); st.status != nil || st.do != nothing || !st.at.IsZero() {
		return st
	}
	return s.advance(now)
}

// cleanUp returns the next step to remove the container of a task that is no longer assigned to this node.
func cleanUp(s situation) step {
	switch {
	case s.container == nil:
		return step{do: forget}
	case s.running():
		return step{do: stop}
	}
	return step{do: remove}
}

// observe returns the step that updates a task's status to match the state of its container.
func (s situation) observe(now time.Time) step {
	c, state := s.container, s.status.State
	if c == nil {
		if api.Before(state, swarm.TaskStateReady) {
			return step{} // the container has not been created yet
		}
		return s.become(swarm.TaskStateFailed, s.status.Message, errRemoved, now).withCode(api.ReasonInterrupted)
	}
	switch c.Phase {
	case Created:
		switch {
		case state == swarm.TaskStateRunning:
			return s.become(swarm.TaskStateFailed, s.status.Message, errNotRunning, now)
		case c.HookRuns:
			return s.awaitHooks(api.PreStart, step{}, now)
		case state == swarm.TaskStateStarting && c.Error != "":
			return s.startFailed(s.status.Message, c.Error, now)
		}
	case Running:
		switch {
		case s.status.Unhealthy:
			return step{do: stop}
		case s.worksOnData() && !s.postStartDue && s.hooks.postStartError == "":
			return s.observeDataWork(now)
		case c.Health == Unhealthy && !s.mayBecomeHealthy(now) && !s.worksOnData(), s.hooks.postStartError != "":
			// Keep the task's state until the container has stopped, because a replacement that started
			// earlier would find the ports and volumes still in use. Until then, the managers only stop
			// routing traffic to the task.
			st := s.become(state, "stopping", cmp.Or(s.hooks.postStartError, unhealthy(c)), now)
			st.status.Unhealthy = true
			return st
		case s.postStartDue:
			return s.awaitHooks(api.PostStart, step{do: postStart}, now)
		case (c.Health == Starting || c.Health == Unhealthy) && api.Before(state, swarm.TaskStateRunning):
			return s.observeStart(now)
		case api.Before(state, swarm.TaskStateRunning):
			return s.become(swarm.TaskStateRunning, "started", c.PortError, now)
		case state == swarm.TaskStateRunning && s.otherProcess():
			return s.become(state, s.status.Message, s.status.Err, now)
		case !maps.Equal(s.keptVolumes(), s.status.KeptVolumes):
			// The message may warn about the loss of a volume that is now kept.
			return s.become(state, api.WithoutWarnings(s.status.Message), s.status.Err, s.status.Timestamp)
		case s.hasUnreportedImageVolume():
			// The stored status does not name the volumes that the image of the running container declares.
			return s.become(state, s.status.Message, s.status.Err, s.status.Timestamp)
		default:
			return s.observePorts()
		}
	case Exited:
		if s.awaitsManagers {
			return step{}
		}
		if s.restartable() {
			return s.restart(now)
		}
		at := now
		if !c.FinishedAt.IsZero() {
			at = c.FinishedAt
		}
		switch {
		case state == swarm.TaskStateStarting && c.Error != "":
			return s.startFailed(s.status.Message, c.Error, at)
		case s.status.Unhealthy:
			return s.become(swarm.TaskStateFailed, "started", cmp.Or(s.hooks.postStartError, exitError(c, unhealthy(c))), at)
		case c.ExitCode == 0 && s.stoppedWithEngine:
			return s.become(swarm.TaskStateFailed, "started", errStoppedWithEngine, at).withCode(api.ReasonInterrupted)
		case c.ExitCode == 0 && c.Signalled:
			return s.become(swarm.TaskStateFailed, "started", errStopped, at).withCode(api.ReasonStoppedOutside)
		case c.ExitCode == 0:
			return s.become(swarm.TaskStateComplete, "finished", "", at)
		case !c.OOMKilled && (s.stoppedWithEngine || s.rebooted || c.Signalled):
			return s.become(swarm.TaskStateFailed, "started", exitError(c, ""), at).withCode(api.ReasonInterrupted)
		}
		return s.become(swarm.TaskStateFailed, "started", exitError(c, ""), at)
	}
	return step{}
}

// observePorts returns the step that updates a task's status with the ports on which its container listens.
// The task keeps its state and the timestamp of that state.
func (s situation) observePorts() step {
	c := s.container
	if s.listening().Equal(s.status.Listening) {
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
		// Run create even if the container exists. The container may be missing networks if the daemon exited
		// while creating it.
		return step{do: create}
	case state == swarm.TaskStateReady && s.job && s.stale:
		return step{} // Another node may have done the job's work while this node was disconnected.
	case state == swarm.TaskStateReady, state == swarm.TaskStateStarting:
		if s.container.Phase == Created && !s.container.HookRuns && !api.Before(s.desired, swarm.TaskStateRunning) && s.mayStart() {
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

// noted returns the task's status with a progress message from its image pull. The text is also put in the
// error field, because Docker clients show a task's error but not its message. The status keeps its
// timestamp.
func (s status) noted(text string) status {
	s.Message, s.Err = "preparing: "+brief(text), "image: "+brief(text)
	s.Reason = &api.Reason{Code: api.ReasonPulling}
	return s
}

// done returns the status that follows from the outcome of an action. Callers must not
// pass transient errors, which say nothing about the task.
func (s situation) done(do action, err error, now time.Time) step {
	// Leave the status unchanged if the task has finished or its lease has expired. The function "next"
	// reports an expired lease as the reason for the failure.
	if api.Terminal(s.status.State) || s.lease == lease.Lapsed {
		return step{}
	}
	switch {
	case err == nil && do == pull && s.status.Err != "":
		st := s.status
		st.Message, st.Err, st.Reason = "preparing", "", nil
		return step{status: &st}
	case err == nil && do == create:
		return s.become(swarm.TaskStateReady, "prepared", "", now)
	case err != nil && (do == pull || do == create):
		return s.become(swarm.TaskStateRejected, "preparing", err.Error(), now).because(api.ErrorReason(err))
	case do == start && s.status.State == swarm.TaskStateRunning:
		return step{} // the restart left the container's status unchanged; a failed start is retried later
	case err != nil && do == start:
		return s.startFailed("starting", err.Error(), now)
	}
	return step{}
}

// interrupts reports whether an action in progress is no longer needed and should be canceled. Only an image
// pull or a post_start hook is worth canceling. The engine finishes all other operations anyway, and a caller that
// stops waiting would not learn the result.
func interrupts(desired swarm.TaskState, doing action) bool {
	return (doing == pull || doing == postStart) && (desired == unlisted || stopWanted(desired))
}

// stopWanted reports whether a desired state means that the task must not run. COMPLETE, the desired state of
// job tasks, means that the task should run.
func stopWanted(desired swarm.TaskState) bool {
	return !api.Before(desired, swarm.TaskStateShutdown)
}

// otherProcess reports whether the container was restarted since the status was
// recorded.
func (s situation) otherProcess() bool {
	was := s.status.ContainerStatus
	return was != nil && was.ContainerID == s.container.ID && s.container.PID != 0 && was.PID != s.container.PID
}

// running reports whether the task has something to stop: its container, or a pre_start hook.
func (s situation) running() bool {
	return s.container != nil && (s.container.Phase == Running || s.container.HookRuns)
}

// become returns the step to a new status, with details from the container.
func (s situation) become(state swarm.TaskState, message, err string, at time.Time) step {
	st := status{
		TaskStatus:  swarm.TaskStatus{Timestamp: at.UTC(), State: state, Message: message, Err: brief(err)},
		Restarts:    s.status.Restarts,
		RestartedAt: s.status.RestartedAt,
		Warning:     s.status.Warning,
		Notes:       s.warnings(state),
		Listening:   s.status.Listening,
		KeptVolumes: s.keptVolumes(),
	}
	if c := s.container; c != nil {
		st.Warning = cmp.Or(api.JoinNotes(c.Warnings), st.Warning)
		st.ContainerStatus = &swarm.ContainerStatus{ContainerID: c.ID, PID: c.PID, ExitCode: c.ExitCode}
		st.PortStatus.Ports = c.Ports
		st.Exposed = cmp.Or(c.Exposed, s.status.Exposed) // Right after the daemon has started, the executor may not know the routes yet.
		st.Listening = s.listening()
	} else {
		st.ContainerStatus = s.status.ContainerStatus
	}
	if c := s.container; c != nil && state == swarm.TaskStateFailed && len(c.NewData) > 0 {
		reason := api.TaskStatusReason(st.TaskStatus, nil)
		reason.NewData = c.NewData
		st.Reason = &reason
	}
	if !api.Terminal(state) {
		st.Message = api.WithWarning(message, brief(st.Warning))
	}
	// Add the warning about image-declared volumes for exited tasks too, because a job has no running task
	// between two runs.
	st.Message = api.WithImageVolumes(st.Message, s.lostVolumes())
	return step{status: &st}
}

// warnings returns the warnings of a task in a new state, in the order in which become writes their texts.
func (s situation) warnings(state swarm.TaskState) (notes []api.Note) {
	c := cmp.Or(s.container, &Container{})
	if !api.Terminal(state) {
		notes = slices.Clone(c.Warnings)
		if len(notes) == 0 {
			earlier := api.TaskWarnings(s.status.TaskStatus, &api.Reason{Notes: s.status.Notes})
			notes = slices.DeleteFunc(slices.Clone(earlier), func(n api.Note) bool { return n.Code == api.ReasonImageVolume })
		}
	}
	for _, v := range s.lostVolumes() {
		notes = append(notes, v.Note())
	}
	return notes
}

// maxError limits the length of a task's error, in bytes. Engines and container runtimes quote their input in
// errors, and the beginning is enough for a log line or a table row.
const maxError = 1 << 10

func brief(err string) string {
	if len(err) <= maxError {
		return err
	}
	return strings.ToValidUTF8(err[:maxError], "") + "..."
}

// unhealthy returns the error message for an unhealthy container, including the output of its health check.
func unhealthy(c *Container) string {
	if c.HealthOutput == "" {
		return errUnhealthy
	}
	return errUnhealthy + ": " + c.HealthOutput
}

// startFailed returns the step to the status of a task whose container the engine could not start.
func (s situation) startFailed(message, why string, at time.Time) step {
	return s.become(swarm.TaskStateFailed, message, "starting container failed: "+why, at).because(&api.Reason{Code: api.ReasonStartFailed})
}

// because attaches a machine-readable reason to the new task status that a step sets.
func (st step) because(reason *api.Reason) step {
	st.status.Reason = reason
	return st
}

// withCode sets the code in the reason for a step's status, and keeps the fields that become has set.
func (st step) withCode(code api.ReasonCode) step {
	reason := cmp.Or(st.status.Reason, &api.Reason{})
	reason.Code = code
	return st.because(reason)
}

// exitError returns the error message for a container whose exit counts as a failure. cause is a problem that
// was detected while the container was still running.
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
