package executor

import (
	"context"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/deploy/decide"
	"github.com/shoal-cluster/shoal/service/deploy/events"
	"github.com/shoal-cluster/shoal/service/deploy/observe"
)

// awaitMigrations waits until the migrations of earlier deployments have exited. Replacing a migration or its database
// would leave the data half converted, and so would the deployment's restore point.
func (d *execution) awaitMigrations(ctx context.Context) error {
	announced := ""
	for time.Since(d.submittedAt) < decide.MaxDataWait {
		service, err := d.runningMigration(ctx)
		if service == "" || err != nil {
			return err
		}
		if service != announced {
			announced = service
			d.emit(events.Notice("Waiting up to an hour for the running migration of " + service + "; " + d.howToStopMigration(service)))
		}
		if d.Timeout > 0 && !d.hasDefaultTimeout() && time.Since(d.submittedAt) >= d.Timeout {
			return &events.RolloutError{
				Result: api.ReleaseTimedOut,
				Next:   "the migration of " + service + " is still running, and no deployment continues after it: deploy again",
				Revert: decide.RevertAdvice{IsUnwanted: true},
			}
		}
		if err := d.awaitChange(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (d *execution) runningMigration(ctx context.Context) (service string, _ error) {
	services, err := observe.ServicesOf(ctx, d.cluster, observe.StackFilter(d.stack.Name))
	mayMigrate := func(s swarm.Service) bool { return api.Job(s.Spec.Mode) || s.Spec.Labels[api.BeforeLabel] != "" }
	if err != nil || !slices.ContainsFunc(services, mayMigrate) {
		return "", err
	}
	tasks, err := observe.TasksOf(ctx, d.cluster, observe.StackFilter(d.stack.Name))
	return decide.RunningMigration(d.stack, services, tasks, d.downNodes(ctx)), err
}

func (d *execution) howToStopMigration(service string) string {
	if d.journal.RevertTarget().Release == 0 {
		return "'shoal service rm " + service + "' stops it" // The stack has never worked, so there is nothing to return to.
	}
	return "'shoal stack rollback " + d.stack.Name + "' stops it"
}
