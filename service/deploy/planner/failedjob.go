package planner

import (
	"context"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/deploy/observe"
	"github.com/shoal-cluster/shoal/service/health"
)

// JobFailed reports whether a service is a job that has failed. A deployment runs such a job again even if its spec is
// unchanged, because the cause is often elsewhere, for example in a database that has been fixed since.
func JobFailed(ctx context.Context, cluster observe.Services, s swarm.Service) (bool, error) {
	if !api.Job(s.Spec.Mode) {
		return false, nil
	}
	seen, err := observe.Service(ctx, cluster, s.ID)
	return err == nil && health.JobFailed(seen), err
}

// planJobRetry turns the change of an unchanged job into a new run, if the job has failed.
func (p *planner) planJobRetry(ctx context.Context, c *api.PlannedChange, had swarm.Service) error {
	if c.Action != Unchanged {
		return nil
	}
	failed, err := JobFailed(ctx, p.cluster, had)
	if failed {
		c.Action = Replace
		c.Notes = append(c.Notes, "the last run of this job failed and will be retried")
	}
	return err
}
