package api

import (
	"errors"

	"github.com/docker/docker/api/types/swarm"
)

// Reason says why a task, an update or a node has its status. The text in a status is for people and for Docker's
// clients; code reads the Reason instead.
//
// A status and its reason are set together, with Task.SetStatus, Task.SetError, Service.SetUpdate or Node.SetReason.
// They are read with the StatusReason methods, which also work for a status that has no stored reason.
type Reason struct {
	Code ReasonCode `json:",omitempty"`
	// Task is the ID of the task whose failure has paused or rolled back an update.
	Task string `json:",omitempty"`
	// Failures counts the consecutive failures before a backoff, or the failed tasks of an update that has completed.
	Failures int `json:",omitempty"`
	// Cause is the error that led to a restart backoff, or the error of the service's pre-update command
	// (BeforeLabel). CauseCode is the reason code of the error that led to the backoff.
	Cause     string     `json:",omitempty"`
	CauseCode ReasonCode `json:",omitempty"`
	// Owner says what uses the port, for ReasonPortInUse.
	Owner string `json:",omitempty"`
	// Volume is true if a task cannot be scheduled on any node because of one of its volumes.
	Volume bool `json:",omitempty"`
	// NoNode is set while a service update cannot continue because a new task cannot be scheduled on any
	// node. It holds the error message of that task.
	NoNode string `json:",omitempty"`
	// OldTaskKept is set if an update was paused before it stopped the old task, so that it is safe to try again.
	OldTaskKept bool `json:",omitempty"`
	// Warnings lists the warnings about a node, such as WarningFlapping.
	Warnings []string `json:",omitempty"`
	// NewData lists the volumes and host paths that were empty before a failed task, and have files now. The task may
	// have left their initialization unfinished.
	NewData []string `json:",omitempty"`
	// LastLines is the end of a failed task's output. Clients get these lines only from the endpoints for logs.
	LastLines []LogLine `json:",omitempty"`
}

// ReasonCode is a machine-readable code for why a task, update or node has its status. The values are stored
// and sent, so they never change. Later releases may add values. The code is empty if the state needs no
// further explanation.
type ReasonCode string

// The reasons for the status of a task.
const (
	ReasonBackoff        ReasonCode = "Backoff"        // the task waits for its restart delay
	ReasonNoSuitableNode ReasonCode = "NoSuitableNode" // every node refuses the task
	ReasonUnschedulable  ReasonCode = "Unschedulable"  // the task lacks something other than a node, such as an IP address
	ReasonWaitsForWriter ReasonCode = "WaitsForWriter" // The task waits because another task still writes to the same volume.
	// The task waits because its service allows only one task at a time, and another task may still be running.
	ReasonWaitsForLease ReasonCode = "WaitsForLease"
	ReasonLeaseExpired  ReasonCode = "LeaseExpired"  // the leader has ended the task because its node did not renew the lease
	ReasonLeaseLost     ReasonCode = "LeaseLost"     // the node has stopped the task because it could not renew the lease
	ReasonPulling       ReasonCode = "Pulling"       // the error text is the progress of an image pull
	ReasonNoImage       ReasonCode = "NoImage"       // the node cannot get the image
	ReasonPortInUse     ReasonCode = "PortInUse"     // a port in host mode is in use on the node
	ReasonVolumeMissing ReasonCode = "VolumeMissing" // the volume's home node has lost the data
	ReasonStartFailed   ReasonCode = "StartFailed"   // the engine could not start the container
	ReasonOOMKilled     ReasonCode = "OOMKilled"     // the kernel has killed the task for lack of memory
	ReasonStaysOnNode   ReasonCode = "StaysOnNode"   // the node is down, and StayLabel prevents a replacement
)

// The reasons for the status of an update.
const (
	ReasonUpdating          ReasonCode = "Updating"
	ReasonUpdateCompleted   ReasonCode = "UpdateCompleted"
	ReasonTaskFailed        ReasonCode = "TaskFailed" // the update was paused or rolled back because a new task failed
	ReasonRollbackRequested ReasonCode = "RollbackRequested"
	ReasonRollbackCompleted ReasonCode = "RollbackCompleted" // only for a rollback that a user has requested
	// The service update waits for the pre-update command (BeforeLabel) to finish.
	ReasonBeforeRunning   ReasonCode = "BeforeRunning"
	ReasonBeforeFailed    ReasonCode = "BeforeFailed"
	ReasonCanaryEnded     ReasonCode = "CanaryEnded" // the cluster has removed the service's canary
	ReasonServiceStopping ReasonCode = "ServiceStopping"
	ReasonServiceStopped  ReasonCode = "ServiceStopped"
	ReasonServiceStarting ReasonCode = "ServiceStarting"
	ReasonServiceStarted  ReasonCode = "ServiceStarted"
	ReasonScheduled       ReasonCode = "Scheduled" // the status describes the runs of a scheduled job
	// The status describes the runs of a job that has no schedule and runs only on request.
	ReasonNoSchedule ReasonCode = "NoSchedule"
)

// The reasons why the routes of a service do not serve; see RouteStatus. If one of them fails an update, the
// update has ReasonTaskFailed, as clients of release 0.3.0 expect.
const (
	ReasonRouteStarting ReasonCode = "RouteStarting" // no task accepts connections yet, but the tasks still have time
	ReasonRouteRefused  ReasonCode = "RouteRefused"  // no task accepts connections on the port of a route
	ReasonRouteErrors   ReasonCode = "RouteErrors"   // a route answers most requests with a 5xx status
)

// The reasons for the status of a node.
const (
	ReasonNodeLeft    ReasonCode = "NodeLeft"
	ReasonNoHeartbeat ReasonCode = "NoHeartbeat"
	ReasonNoEngine    ReasonCode = "NoEngine"
	ReasonConflict    ReasonCode = "Conflict" // the node has an address or a key of another node
)

// Involves reports whether the given code equals the reason's own code or the code of the failure that led to
// a restart backoff.
func (r Reason) Involves(code ReasonCode) bool { return r.Code == code || r.CauseCode == code }

// TaskStatusReason returns the reason for a task's status. given is the reason that came with the status, or nil.
func TaskStatusReason(s swarm.TaskStatus, given *Reason) Reason {
	switch {
	case s.Err == "":
		return Reason{}
	case given != nil:
		return *given
	}
	return legacyReason(taskError, s.Err)
}

// UpdateStatusReason returns the reason for an update's status. given is the reason that came with the status, or nil.
func UpdateStatusReason(u *swarm.UpdateStatus, given *Reason) Reason {
	switch {
	case u == nil:
		return Reason{}
	case given != nil:
		return *given
	}
	return legacyReason(updateMessage, u.Message)
}

// NodeStatusReason returns the reason for a node's status. given is the reason that came with the status, or nil.
func NodeStatusReason(s swarm.NodeStatus, given *Reason) Reason {
	switch {
	case s.Message == "":
		return Reason{}
	case given != nil:
		return *given
	}
	return legacyReason(nodeMessage, s.Message)
}

// StatusReason returns the reason for the error in the task's status.
func (t *Task) StatusReason() Reason { return TaskStatusReason(t.Status, t.Reason.WithoutLastLines()) }

// StatusReason returns the reason for the status of the service's update.
func (s *Service) StatusReason() Reason { return UpdateStatusReason(s.UpdateStatus, s.UpdateReason) }

// StatusReason returns the reason for the node's status.
func (n *Node) StatusReason() Reason { return NodeStatusReason(n.Status, n.Reason) }

// HasLeft reports whether the node has left the cluster and is still listed.
func (n *Node) HasLeft() bool { return n.StatusReason().Code == ReasonNodeLeft }

// SetStatus replaces the task's status and its reason, which may be nil.
func (t *Task) SetStatus(s swarm.TaskStatus, reason *Reason) { t.Status, t.Reason = s, reason }

// SetError replaces the error in the task's status, and its reason. An empty text removes both.
func (t *Task) SetError(text string, reason Reason) {
	t.Status.Err, t.Reason = text, nil
	if text != "" {
		t.Reason = &reason
	}
}

// ClearError removes the error from the task's status.
func (t *Task) ClearError() { t.SetError("", Reason{}) }

// SetUpdate replaces the status of the service's update, and its reason. A nil status removes both.
func (s *Service) SetUpdate(u *swarm.UpdateStatus, reason Reason) {
	s.UpdateStatus, s.UpdateReason = u, nil
	if u != nil {
		s.UpdateReason = &reason
	}
}

// ClearUpdate removes the status of the service's update.
func (s *Service) ClearUpdate() { s.SetUpdate(nil, Reason{}) }

// reasonError is an error that becomes the status of a task.
type reasonError struct {
	error
	reason Reason
}

func (e *reasonError) Unwrap() error { return e.error }

// WithReason attaches a machine-readable status reason to an error without changing the error's text.
// ErrorReason retrieves the reason.
func WithReason(err error, reason Reason) error { return &reasonError{err, reason} }

// ErrorReason returns the reason that WithReason has added to an error, or nil.
func ErrorReason(err error) *Reason {
	var e *reasonError
	if errors.As(err, &e) {
		return &e.reason
	}
	return nil
}

// ReasonsParameter is the query parameter with which a client asks the Docker API endpoints for services,
// tasks and nodes to include machine-readable status reasons. The responses then use ServiceWithReason,
// TaskWithReason and NodeWithReason. Release 0.3.0 ignores the parameter.
const ReasonsParameter = "reasons"

// ServiceWithReason is a service as Docker's API has it, and the reason for its UpdateStatus.
type ServiceWithReason struct {
	swarm.Service
	Reason *Reason `json:",omitempty"`
	// Route is set if the service's routes do not serve.
	Route *RouteStatus `json:",omitempty"`
	// RolledBackImages is the stored service's field of the same name. Release 0.3.0 does not send it.
	RolledBackImages []string `json:",omitempty"`
}

// TaskWithReason is a task as Docker's API has it, and the reason for its Status.
type TaskWithReason struct {
	swarm.Task
	Reason *Reason `json:",omitempty"`
}

// NodeWithReason is a node as Docker's API has it, and the reason for its Status.
type NodeWithReason struct {
	swarm.Node
	Reason *Reason `json:",omitempty"`
	// ShoalVersion is the version of the node's daemon. Release 0.3.0 does not send it.
	ShoalVersion string `json:",omitempty"`
}
