package executor

import (
	"context"
	"fmt"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/deploy/events"
	"github.com/shoal-cluster/shoal/service/deploy/planner"
)

// The restore of a stack is a rollback with data whose release and snapshots come from a full backup.

// Backup is the stack in a full backup, as the leader passes it to Run. Each method can be repeated, also by a new leader.
type Backup interface {
	// Prepare downloads the data and the images, and checks the services, while the stack keeps running.
	Prepare(context.Context) error
	// Commit replaces the stack's data, secrets, configs and variables.
	Commit(context.Context) error
	// Release returns the services to restore, and the services to remove before that.
	Release(context.Context) (api.Rollback, error)
	// RestoreService creates a service of the release, or replaces the stopped service with that name.
	RestoreService(ctx context.Context, name string) (id string, err error)
}

// restoreBackup replaces the data of a stack, and then starts the services that belong to that data.
func (d *execution) restoreBackup(ctx context.Context) error {
	if !d.checkpoint.Data.IsReplaced {
		if err := d.replaceDataFrom(ctx, d.backup, d.savePresentData); err != nil {
			return err
		}
	}
	release, err := d.backup.Release(ctx)
	if err != nil {
		return partlyRestored(d.stack.Name, err)
	}
	plan, err := d.plan(ctx, &release)
	if err != nil {
		return partlyRestored(d.stack.Name, err)
	}
	for _, op := range plan.Operations {
		if d.Detach && op.Service != nil {
			op.Service.After = nil // The operations are already in a possible order.
		}
	}
	d.stack = plan.Stack
	return d.apply(ctx, plan)
}

func partlyRestored(stack string, err error) error {
	return fmt.Errorf("%w; stack %s has the data of the backup, but its services may be only partly replaced", err, stack)
}

func (a *applier) restoreFromBackup(ctx context.Context, op planner.Operation) (applied, error) {
	a.emit(events.Notice("Restoring service " + op.Name))
	id, err := a.backup.RestoreService(ctx, op.Name)
	if err != nil {
		return applied{}, partlyRestored(a.stack.Name, fmt.Errorf("failed to restore service %s: %w", op.Name, err))
	}
	return applied{id: id, changed: true}, nil
}
