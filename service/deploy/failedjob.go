package deploy

import (
	"context"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/health"
)

// jobFailed reports whether a service is a job that has failed. A deployment runs such a job again even if its spec is
// unchanged, because the cause is often elsewhere, for example in a database that has been fixed since.
func (d *deployment) jobFailed(ctx context.Context, s swarm.Service) (bool, error) {
	if !api.Job(s.Spec.Mode) {
		return false, nil
	}
	seen, err := Observe(ctx, d.cluster, s.ID)
	return err == nil && health.JobFailed(seen), err
}

// planJobRetry turns the change of an unchanged job into a new run, if the job has failed.
func (p *planner) planJobRetry(ctx context.Context, c *Change, had swarm.Service) error {
	if c.Action != Unchanged {
		return nil
	}
	failed, err := p.jobFailed(ctx, had)
	if failed {
		c.Action = Replace
		c.Notes = append(c.Notes, "the last run of this job failed and will be retried")
	}
	return err
}
