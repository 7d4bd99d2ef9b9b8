package api

import (
	"time"

	"github.com/docker/docker/api/types/swarm"
)

// Task is one attempt to run a slot of a service. A task's state never goes backwards, and a task never moves
// to another node. A replacement is a new task in the same slot.
type Task struct {
	Meta
	ServiceID string
	Revision  string
	// Slot is the task's replica number. Slot numbers start at 1, or at 0 in a job. A task that is tied to
	// one node instead of a numbered slot has Slot 0, and the Home field holds that node's ID. For all other
	// tasks, Home is "".
	Slot         int
	Home         string `json:",omitempty"`
	NodeID       string // "" until the task is scheduled
	DesiredState swarm.TaskState
	Status       swarm.TaskStatus
	// the machine-readable reason for the task's error message; read it with the StatusReason method
	Reason   *Reason `json:",omitempty"`
	Networks []Attachment
	// Generic lists the generic resources of the node that are assigned to the task.
	Generic []swarm.GenericResource `json:",omitempty"`
	// Volumes lists the volumes with a home node (primary) that the task mounts. It is set when the task is
	// assigned to a node. Read it with HomeVolumes, because its last entry may hold the TaskData.
	Volumes []TaskVolume `json:",omitempty"`
	// NotBefore is the end of the restart backoff. A replacement task stays at desired state READY until this time.
	NotBefore time.Time
	// Attempts counts how many earlier tasks in this slot stopped in a row without running stably. The
	// restart policy's maximum number of attempts applies to this count if the policy has no time window.
	// Failures is the same count, but restarts from zero when a task completes successfully. Failures
	// determines the restart backoff.
	Attempts, Failures int32
	// Restarts are the times when the slot was restarted, within the restart policy's
	// window. Few tasks have any, and the pointer keeps the others small; see RestartTimes.
	Restarts *[]time.Time `json:",omitempty"`
	// RestartCount is how often the slot was restarted since the last update because its task exited on its
	// own or did not start in time.
	RestartCount uint64 `json:",omitempty"`
	// Passed is set if an earlier task with this revision in the same slot ran for longer than the update's
	// monitor period. Later failures in that slot then do not count as update failures.
	Passed bool `json:",omitempty"`
	// Unhealthy is set on a running task that is unhealthy and that its node is about to stop. Docker's task
	// status has no field for this, and Status.Err is only meant for people to read.
	Unhealthy bool `json:",omitempty"`
	// Leave is set on a task that must move off its node. The task keeps running until its replacement is running.
	Leave bool `json:",omitempty"`
	// Leased is set while the task holds a lease. A node does not run a task that needs a lease without it; see NeedsLease.
	Leased bool `json:",omitempty"`
	// Resumable is set, together with the desired state SHUTDOWN, if the task is being shut down only because
	// its node is down. The node is not told to stop the task until this flag is cleared; see MayResume.
	Resumable bool `json:",omitempty"`
	// Confirmed applies to a task that was marked for shutdown only because its node was down (see
	// Resumable). It is set when the node is ready again and has reported the task's status.
	Confirmed bool `json:",omitempty"`
	// Exposed is the only TCP port that the image exposes. It is set if the service has routes in the
	// built-in reverse proxy or can scale to zero. It is 0 if the image exposes no TCP port or several.
	Exposed uint16 `json:",omitempty"`
	// MustListen lists the TCP ports that must accept connections before the task counts as RUNNING, because
	// earlier tasks accepted connections on these ports; see ExposedPort.
	MustListen []uint16 `json:",omitempty"`
	// Listening is the result of the node's check of which ports the task listens on. It is nil if the node
	// has not checked.
	Listening *Listening `json:",omitempty"`
	// StartBy is the deadline for the task to be running. It is nil if its service has
	// no start timeout, or while the task is not yet meant to run.
	StartBy *time.Time `json:",omitempty"`
	// ReplacedAt is when a replacement task in the same slot started running because this task's node was
	// DOWN. If this task turns out to be still running after that time, both tasks ran at the same time. Only
	// jobs use this field.
	ReplacedAt *time.Time `json:",omitempty"`
	// Iteration is the run of the job that the task belongs to, or nil if the service is not a job. A job
	// task is meant to run to completion, so clients see its stored desired state RUNNING as "complete".
	Iteration *uint64 `json:",omitempty"`
	// OneOff is set if this is a one-off task, which runs a single command in addition to the service's
	// regular tasks.
	OneOff *OneOff `json:",omitempty"`
	// Sidecar is set if the task runs beside a task of another service. Group is set if the task's service has sidecars.
	Sidecar *SidecarTask `json:",omitempty"`
	Group   *TaskGroup   `json:",omitempty"`
}

// RestartTimes returns the times in Restarts, or nil.
func (t *Task) RestartTimes() []time.Time {
	if t.Restarts == nil {
		return nil
	}
	return *t.Restarts
}

// Kind implements Object.
func (*Task) Kind() Kind { return KindTask }
