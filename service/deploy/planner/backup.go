package planner

import (
	"context"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// planBackup plans the start of the services of a backup, after their data was restored.
func (p *planner) planBackup(ctx context.Context, release api.Rollback) error {
	for _, name := range release.Remove {
		if had, exists := p.had[name]; exists {
			p.removeService(had)
			delete(p.had, name)
		}
	}
	p.stack.Services = releasedServices(p.stack.Name, release.Services)
	if _, err := p.planReleasedServices(ctx, release.Services); err != nil {
		return err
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
	}
	return nil
}
