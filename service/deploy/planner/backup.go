package planner

import (
	"context"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Backup returns the plan that starts the services of a backup, after their data was restored. Without waits, the plan
// has no dependencies.
func Backup(ctx context.Context, cluster Cluster, in Input, release api.Rollback, waits bool) (*Plan, error) {
	p, err := newPlanner(ctx, cluster, in)
	if err != nil {
		return nil, err
	}
	for _, name := range release.Remove {
		if had, exists := p.had[name]; exists {
			p.removeService(had)
			delete(p.had, name)
		}
	}
	p.stack.Services = releasedServices(p.stack.Name, release.Services)
	if _, err := p.planReleasedServices(ctx, release.Services); err != nil {
		return nil, err
	}
	// A service starts even if its dependency fails, because no other version of it could run on the restored data.
	for _, op := range p.result.Operations {
		if op.Service == nil {
			continue
		}
		op.Service.After = slices.Clone(op.Service.After)
		for i := range op.Service.After {
			op.Service.After[i].Optional = true
		}
		if !waits {
			op.Service.After = nil // The operations are already in a possible order.
		}
	}
	return p.result, nil
}
