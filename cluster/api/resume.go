package api

import "github.com/docker/docker/api/types/swarm"

// MayResume reports whether a task was told to stop only because its node was DOWN, and has not exited yet.
// Everything except the task's own node treats the task as stopped: its slot has a replacement task, and it
// gets no traffic unless it is in Node.LiveTasks.
func (t *Task) MayResume() bool {
	return t.Resumable && t.DesiredState == swarm.TaskStateShutdown && !Terminal(t.Status.State)
}

// ForNode returns the task as it should be sent to its node. A task that may resume is sent with the desired
// state "running", so that it keeps running.
func (t *Task) ForNode() *Task {
	if !t.MayResume() {
		return t
	}
	running := *t
	running.DesiredState = swarm.TaskStateRunning
	return &running
}
