package deploy

import (
	"context"
	"errors"
	"fmt"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/deploy/observe"
)

// RemoveServices removes some services of a stack as TakeDown does, each after those of them that depend on it have exited.
func (d Deployer) RemoveServices(ctx context.Context, stack string, services []api.StackObject) error {
	run, err := d.newDeployment(&compose.Stack{Name: stack}, Options{})
	if err != nil {
		return err
	}
	return run.removeDependentsFirst(ctx, services, run.orderOfRemoval(ctx, services))
}

// orderOfRemoval notes in the stack's last release that services are removed, and returns its depends_on entries. Without
// the entries, the services stop at the same time.
func (d *deployment) orderOfRemoval(ctx context.Context, objects []api.StackObject) map[string][]api.Dependency {
	services, _ := splitServices(objects)
	if len(services) == 0 {
		return nil
	}
	answer, _ := keepReleases(ctx, d.cluster, d.stack.Name, observe.NamesOf(services)) // An error must not prevent the removal.
	return answer.After
}

// errStillStopping marks the error of a removal that has ended while it waited for dependents.
var errStillStopping = errors.New("some services still run")

// removeDependentsFirst removes services in the reverse of their start order, and then the other objects. A service is not
// removed before its dependents have exited, because its DNS name and its IP address go with it.
func (d *deployment) removeDependentsFirst(ctx context.Context, objects []api.StackObject, after map[string][]api.Dependency) error {
	services, others := splitServices(objects)
	var failed error
	err := d.stops().InOrder(ctx, services, after, func(stage []api.StackObject) error {
		failed = d.removeAll(ctx, stage)
		return failed // A service that remains keeps its dependencies.
	})
	if err != nil && failed == nil {
		return fmt.Errorf("%w: %w in stack %s", err, errStillStopping, d.stack.Name)
	}
	return errors.Join(failed, d.removeAll(ctx, others))
}

func splitServices(objects []api.StackObject) (services, others []api.StackObject) {
	for _, o := range objects {
		if o.Kind == api.KindService {
			services = append(services, o)
		} else {
			others = append(others, o)
		}
	}
	return services, others
}
