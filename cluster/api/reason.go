package api

import "github.com/docker/docker/api/types/swarm"

// Reason is the meaning of a status or an error, as a code and the fields that the code names. The text is for people
// and for Docker's clients; programs read the Reason instead.
//
// A status and its reason are set together, with Task.SetStatus, Task.SetError, Service.SetRollouts or Node.SetReason.
// They are read with the StatusReason methods, which also work for a status that has no stored reason. An error gets
// its reason from WithReason, and is read with ReasonOf. A warning or a note is a Note.
type Reason struct {
	Code ReasonCode `json:",omitempty"`
	// Kind and Name identify the object that the message is about. Name may be an ID.
	Kind Kind   `json:",omitempty"`
	Name string `json:",omitempty"`
	// Run describes the next and the latest run of a job.
	Run *RunStatus `json:",omitempty"`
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
	// Notes lists the warnings in the message of a task's status. Read them with TaskWarnings.
	Notes []Note `json:",omitempty"`
	// NewData lists the volumes and host paths that were empty before a failed task, and have files now. The task may
	// have left their initialization unfinished.
	NewData []string `json:",omitempty"`
	// LastLines is the end of a failed task's output. Clients get these lines only from the endpoints for logs.
	LastLines []LogLine `json:",omitempty"`
}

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
	return taskReasonFromText(s.Err)
}

// NodeStatusReason returns the reason for a node's status. given is the reason that came with the status, or nil.
func NodeStatusReason(s swarm.NodeStatus, given *Reason) Reason {
	switch {
	case s.Message == "":
		return Reason{}
	case given != nil:
		return *given
	}
	return nodeReasonFromText(s.Message)
}

// StatusReason returns the reason for the error in the task's status.
func (t *Task) StatusReason() Reason { return TaskStatusReason(t.Status, t.Reason.WithoutLastLines()) }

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

// ReasonsParameter is the query parameter with which a client asks the Docker API endpoints for services,
// tasks and nodes to include machine-readable status reasons. The responses then use ServiceWithReason,
// TaskWithReason and NodeWithReason.
const ReasonsParameter = "reasons"

// ServiceWithReason is a service as Docker's API has it, and the reason for its UpdateStatus.
type ServiceWithReason struct {
	swarm.Service
	Reason *Reason `json:",omitempty"`
	// Route is set if the service's routes do not serve.
	Route *RouteStatus `json:",omitempty"`
	// RolledBackImages is the stored service's field of the same name.
	RolledBackImages []string `json:",omitempty"`
	// Rollouts is sent with a single service, but not in lists.
	Rollouts Rollouts `json:",omitempty"`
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
	// ShoalVersion is the version of the node's daemon.
	ShoalVersion string `json:",omitempty"`
}
