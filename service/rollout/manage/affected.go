package manage

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/filters"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/health"
)

// This file waits for the services that are affected by the change of another object, such as a secret or a volume.

// WaitForFile waits for the updates that give services the secret or config with an ID. updated names the services that
// were just changed. An update that an earlier command has left unfinished counts, too, so that repeating a command that
// has failed does not succeed.
func (c Client) WaitForFile(ctx context.Context, id string, updated []string) error {
	services, err := c.readable(ctx, updated)
	if err != nil {
		return err
	}
	services = slices.DeleteFunc(services, func(s api.ServiceWithReason) bool {
		secrets, configs := api.FileIDs(s.Spec.TaskTemplate.ContainerSpec)
		u := health.NewUpdate(s.UpdateStatus, s.Reason)
		isUnfinished := slices.Contains(slices.Concat(secrets, configs), id) && (u.InProgress() || u.Paused())
		return !isUnfinished && !slices.Contains(updated, s.Spec.Name)
	})
	return c.waitForAll(ctx, services, WaitOptions{}, health.WatchUpdate)
}

// WaitForTasks waits until the tasks of the named services run, regardless of the services' updates. Jobs are left out,
// because they need not run now. isAfterRepair is as in WaitOptions.
func (c Client) WaitForTasks(ctx context.Context, names []string, isAfterRepair bool) error {
	services, err := c.readable(ctx, names)
	if err != nil {
		return err
	}
	services = slices.DeleteFunc(services, func(s api.ServiceWithReason) bool {
		return api.Job(s.Spec.Mode) || health.Scheduled(s.Service) || !slices.Contains(names, s.Spec.Name)
	})
	watch := func(name string) *health.Watch { return health.WatchRollout(name, "") }
	return c.waitForAll(ctx, services, WaitOptions{Observe: c.observeTasks, IsAfterRepair: isAfterRepair, EndsWithoutTasks: true}, watch)
}

// observeTasks returns a service without its updates, and with the tasks of all its revisions.
func (c Client) observeTasks(ctx context.Context, id string) (health.Observation, error) {
	s, err := c.Cluster.ServiceWithReason(ctx, id)
	if err != nil {
		return health.Observation{}, err
	}
	s.UpdateStatus, s.Reason, s.Rollouts = nil, nil, nil
	tasks, err := c.Cluster.TasksWithReasons(ctx, filters.NewArgs(filters.Arg("service", id)))
	return health.NewObservation(s, tasks), err
}

// readable returns all services that the caller may read, and warns of the wanted services that are not among them.
func (c Client) readable(ctx context.Context, wanted []string) ([]api.ServiceWithReason, error) {
	services, err := c.Cluster.ServicesWithReasons(ctx, filters.NewArgs())
	if err != nil && !errdefs.IsPermissionDenied(err) {
		return nil, fmt.Errorf("list the services: %w", err)
	}
	for _, name := range wanted {
		if !slices.ContainsFunc(services, func(s api.ServiceWithReason) bool { return s.Spec.Name == name }) {
			c.warn(fmt.Sprintf("the result for service %s is unknown, because it was removed or your role may not read it", name))
		}
	}
	return services, nil
}

// waitForAll waits for services at the same time, and returns the errors of all that have not converged.
func (c Client) waitForAll(
	ctx context.Context, services []api.ServiceWithReason, options WaitOptions, watch func(name string) *health.Watch,
) error {
	options.EndsOnCrashLoop = true
	errs, warnings := make([]error, len(services)), make([][]string, len(services))
	var waits sync.WaitGroup
	for i, s := range services {
		own := c
		own.OnWarning = func(text string) { warnings[i] = append(warnings[i], text) }
		waits.Go(func() {
			if err := own.Wait(ctx, s.ID, s.Spec.Name, watch(s.Spec.Name), options); err != nil {
				errs[i] = fmt.Errorf("service %s has not converged:\n%w", s.Spec.Name, err)
			}
		})
	}
	waits.Wait()
	c.warn(slices.Concat(warnings...)...)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return errors.Join(errs...)
}
