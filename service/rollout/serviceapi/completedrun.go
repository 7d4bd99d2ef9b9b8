package serviceapi

import (
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// maxSkippedTasks limits the tasks of a job run that a stack rollback can skip, because they are stored in one transaction.
const maxSkippedTasks = 500

// JobCompleted reports whether a service is a job without a schedule whose current run has completed.
func JobCompleted(v *store.View, s *api.Service) bool {
	if !api.Job(s.Spec.Mode) || s.Schedule != nil || s.Settings().Stopped {
		return false
	}
	status := serviceStatus(v, s)
	if s.Spec.Mode.ReplicatedJob != nil {
		total, _ := api.JobSize(s.Spec.Mode)
		return status.CompletedTasks >= total
	}
	return status.CompletedTasks > 0 && status.DesiredTasks == 0
}

// skipRun stores the new run of a job as completed, for a stack rollback to a release in which the job had completed. An
// old migration often fails on a newer schema. The run gets completed tasks that no node has run, because managers and
// clients of all versions read the result of a job from its tasks.
func skipRun(tx *store.Tx, s *api.Service) error {
	if !api.Job(s.Spec.Mode) || s.Schedule != nil || s.JobStatus == nil || s.Settings().Stopped {
		return nil
	}
	var slots []api.Task
	if s.Spec.Mode.GlobalJob != nil {
		for n := range tx.Nodes.All() {
			slots = append(slots, api.Task{Home: n.ID})
		}
	} else {
		total, _ := api.JobSize(s.Spec.Mode)
		for slot := range min(total, maxSkippedTasks+1) {
			slots = append(slots, api.Task{Slot: int(slot)})
		}
	}
	if len(slots) > maxSkippedTasks {
		return nil
	}
	for _, t := range slots {
		t.ID, t.ServiceID, t.Revision = api.NewID(), s.ID, s.Revision
		t.Iteration = new(s.JobStatus.JobIteration.Index)
		t.DesiredState = swarm.TaskStateRunning // The completed tasks of a run keep this state, so that they are not pruned.
		t.Status = swarm.TaskStatus{Timestamp: s.JobStatus.LastExecution, State: swarm.TaskStateComplete, Message: "not run again by the rollback"}
		if err := tx.Put(&t); err != nil {
			return err
		}
	}
	return nil
}
