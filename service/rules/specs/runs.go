package specs

import (
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// InRun reports whether a task belongs to the current run of its job.
func InRun(s *api.Service, t *api.Task) bool {
	return t.Iteration != nil && s.JobStatus != nil && *t.Iteration == s.JobStatus.JobIteration.Index
}

// NextRun returns the job status that starts another run of a job, or nil if the service is not a job. For a
// job with a cron schedule it returns the current status, because updating such a job does not start a run.
func NextRun(s *api.Service, now time.Time) *swarm.JobStatus {
	if s.JobStatus == nil || s.Schedule != nil {
		return s.JobStatus
	}
	return &swarm.JobStatus{
		JobIteration:  swarm.Version{Index: s.JobStatus.JobIteration.Index + 1},
		LastExecution: now.UTC(),
	}
}

// SameButStopped reports whether two specs differ only in whether the service is
// stopped.
func SameButStopped(a, b *swarm.ServiceSpec) bool {
	x, y := *a, *b
	x.Labels, y.Labels = api.SetStopped(x.Labels, false), api.SetStopped(y.Labels, false)
	return Same(x, y) && !Same(a, b)
}
