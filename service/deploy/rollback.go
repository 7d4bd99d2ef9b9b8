package deploy

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/service/compose"
)

// Rollback returns a stack's services, secrets and configs to an earlier release, and waits like Deploy. If to is 0, it
// returns to the release that worked last before the current one. Only WithData, KeepData, FromPoint, Detach, Timeout,
// IfIndex, OnlySubmit, OnlyNewWarnings and NoGitWarning of the options apply.
func (d Deployer) Rollback(ctx context.Context, stack string, to uint64, options Options) error {
	run, err := d.newDeployment(&compose.Stack{Name: stack}, options)
	if err != nil {
		return err
	}
	if err := run.begin(ctx); err != nil {
		return err
	}
	run.isRollback = true
	run.Yes = true // A rollback may be what ends an outage, so it is not refused for lack of a terminal.
	// The announcement also brings the history up to date, which decides the default target.
	_ = run.takeNumber(ctx)
	defer d.KeepAlive(ctx, run.stack.Name, run.Number)()
	return run.launch(ctx, func() (*Plan, error) {
		plan, err := run.planRollbackTo(ctx, to)
		if err == nil && !options.WithData && d.Ask == nil {
			err = checkUnaskedUndo(stack, plan.point, time.Now())
		}
		return plan, err
	})
}

// planRollbackTo returns the plan for rolling back to a release, or to the default target if to is 0.
func (d *deployment) planRollbackTo(ctx context.Context, to uint64) (*Plan, error) {
	target, err := d.rollbackTarget(ctx, to)
	if err != nil {
		return nil, err
	}
	made, err := d.cluster.PlanDeployment(ctx, d.stack.Name, api.DeploymentRequest{ID: d.id, RollbackTo: target.To.Number})
	if err != nil {
		return nil, err
	}
	plan := planOf(d.stack, target.To.Number, made)
	switch {
	case d.WithData:
		return plan, d.planData(ctx, plan, target)
	case d.KeepData || !d.undoesRestore(ctx, target):
		d.warnOfRestoredData(ctx, plan)
	default:
		if err := d.planData(ctx, plan, target); err != nil {
			return nil, fmt.Errorf("%w\nThis rollback undoes a restore. To keep the present data, add --with-data=false", err)
		}
	}
	return plan, nil
}

// PlanRollback returns what Rollback would do.
func (d Deployer) PlanRollback(ctx context.Context, stack string, to uint64, options Options) (*Plan, error) {
	run, err := d.newDeployment(&compose.Stack{Name: stack}, options)
	if err != nil {
		return nil, err
	}
	return run.planRollbackTo(ctx, to)
}

// rollbackTarget asks the leader how the stack differs from a release.
func (d *deployment) rollbackTarget(ctx context.Context, to uint64) (api.Rollback, error) {
	return d.cluster.PlanStackRollback(ctx, d.stack.Name, endpoint.StackRollbackParams{To: strconv.FormatUint(to, 10), WithData: d.WithData})
}
