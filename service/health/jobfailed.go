package health

import (
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// JobFailed reports whether a service is a job without a schedule that has a failed task and does no work. Its other
// tasks have exited, or wait for a restart. Starting a new run of such a job therefore interrupts nothing.
func JobFailed(o Observation) bool {
	s := o.Service
	hasSchedule := s.Spec.Labels[api.ScheduleLabel] != "" || Scheduled(s) || RunNote(s) != ""
	if !api.Job(s.Spec.Mode) || s.JobStatus == nil || hasSchedule || stopped(s) {
		return false
	}
	type slot struct {
		number int
		node   string
	}
	failed, completed := map[slot]bool{}, map[slot]bool{}
	for _, t := range o.Tasks {
		if t.JobIteration == nil || t.JobIteration.Index != s.JobStatus.JobIteration.Index || t.Labels[api.OneOffLabel] != "" {
			continue
		}
		at := slot{number: t.Slot}
		if api.Global(s.Spec.Mode) {
			at.node = t.NodeID
		}
		switch t.Status.State {
		case swarm.TaskStateStarting, swarm.TaskStateRunning:
			return false
		case swarm.TaskStateFailed, swarm.TaskStateRejected:
			failed[at] = true
		case swarm.TaskStateComplete:
			completed[at] = true
		}
	}
	for at := range failed {
		if !completed[at] {
			return true
		}
	}
	return false
}

// JobCompleted reports whether the current run of a job has completed. A job with a schedule never has.
func JobCompleted(o Observation) bool {
	s := o.Service
	if !api.Job(s.Spec.Mode) || s.JobStatus == nil || s.Spec.Labels[api.ScheduleLabel] != "" || Scheduled(s) || JobFailed(o) {
		return false
	}
	var completed uint64
	for _, t := range o.Tasks {
		if t.JobIteration == nil || t.JobIteration.Index != s.JobStatus.JobIteration.Index || t.Labels[api.OneOffLabel] != "" {
			continue
		}
		if !api.Terminal(t.Status.State) {
			return false
		}
		if t.Status.State == swarm.TaskStateComplete {
			completed++
		}
	}
	if api.Global(s.Spec.Mode) {
		return completed > 0
	}
	total, _ := api.JobSize(s.Spec.Mode)
	return completed >= total
}
