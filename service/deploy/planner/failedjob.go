package planner

import (
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/health"
)

// planJobRetry turns the change of an unchanged job into a new run, if the job has failed. The cause is often elsewhere,
// for example in a database that has been fixed since.
func (p *planner) planJobRetry(c *api.PlannedChange, had swarm.Service) {
	if c.Action == Unchanged && health.JobFailed(p.state.Observed[had.ID]) {
		c.Action = Replace
		c.Notes = append(c.Notes, "the last run of this job failed and will be retried")
	}
}
