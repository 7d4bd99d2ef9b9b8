package orchestrator

import (
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// SetSchedule sets the cron schedule of a service that a user creates or updates. An update starts a run only
// if forced is set, or if the update scales up a service that has swarm-cronjob labels. old is nil for a new
// service. When the schedule of a job is removed, the job keeps its run history, which shows that no run
// needs to start now.
func SetSchedule(s, old *api.Service, forced bool, now time.Time) {
	had := old != nil && old.Schedule != nil
	if !Scheduled(&s.Spec) && (!had || !api.Job(s.Spec.Mode)) {
		s.Schedule = nil
		if had {
			s.JobStatus = nil // without a schedule, the service is no longer treated as a job
		}
		return
	}
	s.JobStatus = nil
	if !s.Settings().Stopped {
		skipRollout(s, now.UTC())
	}
	if old != nil {
		s.JobStatus = old.JobStatus
	}
	if had {
		s.Schedule = old.Schedule.Clone()
	} else {
		s.Schedule = firstSchedule(s, now)
	}
	if s.Settings().Stopped {
		endRuns(s, api.RunStopped, now)
		return
	}
	resumed := had && old.Settings().Stopped
	if resumed || had && scheduleText(&old.Spec) != scheduleText(&s.Spec) {
		s.Schedule.Until = now.UTC() // runs that were due before now are skipped
	}
	if forced || !api.Job(s.Spec.Mode) && scaledUp(s, old) {
		endRuns(s, api.RunReplaced, now)
		StartRun(s, time.Time{}, now)
	}
}

// Scheduled reports whether a service spec has a valid cron schedule.
func Scheduled(spec *swarm.ServiceSpec) bool {
	t, err := readJobSchedule(spec)
	return err == nil && t != nil
}

// StartsOnUpdate reports whether a formerly scheduled job starts a run on this update, as jobs do in Swarm.
// This is the case if the job still has a run history, but its schedule was already removed before this
// update.
func StartsOnUpdate(old *api.Service, spec *swarm.ServiceSpec) bool {
	return old.Schedule != nil && !Scheduled(&old.Spec) && !Scheduled(spec)
}

// endRuns ends all unfinished runs of a scheduled job. It modifies s.Schedule, which must therefore be a copy.
func endRuns(s *api.Service, result api.RunResult, now time.Time) {
	for _, run := range s.Schedule.AllOpen() {
		run.End(result, "", now)
	}
}

// scaledUp reports whether a replicated service is scaled up from zero replicas, or is created with at least
// one replica.
func scaledUp(s, old *api.Service) bool {
	return s.Spec.Mode.Replicated != nil && api.Replicas(s.Spec.Mode) > 0 && (old == nil || api.Replicas(old.Spec.Mode) == 0)
}

// firstSchedule creates the schedule state for a service that had no schedule. If the service is a job, its
// latest run is recorded, because that run may still be in progress.
func firstSchedule(s *api.Service, now time.Time) *api.Schedule {
	n := &api.Schedule{Until: now.UTC()}
	if s.JobStatus == nil {
		s.JobStatus = &swarm.JobStatus{}
	} else if !s.JobStatus.LastExecution.IsZero() {
		n.Add(api.Run{Iteration: s.JobStatus.JobIteration.Index, Revision: s.Revision, StartedAt: s.JobStatus.LastExecution})
	}
	return n
}

func nextIteration(s *swarm.JobStatus, now time.Time) *swarm.JobStatus {
	n := &swarm.JobStatus{LastExecution: now.UTC()}
	if s != nil {
		n.JobIteration.Index = s.JobIteration.Index + 1
	}
	return n
}

// StartRun starts a run of a job. If the job has a schedule, the new run replaces any unfinished run, unless
// the job allows overlapping runs. due is the scheduled time of the run, or zero if a user starts the run.
func StartRun(s *api.Service, due, now time.Time) {
	s.JobStatus = nextIteration(s.JobStatus, now)
	if s.Schedule == nil {
		return
	}
	s.Schedule = s.Schedule.Clone()
	if s.Settings().Overlap != api.OverlapAllow {
		endRuns(s, api.RunReplaced, now)
	}
	run := api.Run{Iteration: s.JobStatus.JobIteration.Index, Revision: s.Revision, Due: due, StartedAt: now.UTC()}
	if mode := modeOf(s); mode.ReplicatedJob != nil {
		run.Total, run.Concurrent = api.JobSize(mode)
	}
	s.Schedule.Add(run)
}
