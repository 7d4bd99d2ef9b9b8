package deploy

import (
	"context"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/service/deploy/decide"
	"github.com/shoal-cluster/shoal/service/health"
)

// A part of a project may supersede a deployment if it has all services that this deployment has not finished, because nothing
// then ends half way. The leader lists these services in its progress event.

// unfinished returns the names of the services that the deployment still has to change, remove or wait for.
func (w *waiter) unfinished() []string {
	names := slices.DeleteFunc(w.Waiting(), func(name string) bool {
		return !slices.Contains(w.start.Changing, decide.ObjectKey(api.KindService, name))
	})
	for _, f := range w.Followers {
		if f.Result != health.Succeeded {
			names = append(names, f.Service.Spec.Name)
		}
	}
	for _, o := range w.postponed {
		names = append(names, o.Name)
	}
	for _, t := range w.takeovers {
		names = append(names, t.old.Spec.Name)
	}
	return names
}

// coversRunning reports whether the submission may supersede the deployment in progress. After an error, it may not.
func (d *submission) coversRunning(ctx context.Context) bool {
	if d.OneOff {
		return false
	}
	running, err := d.newestDeployment(ctx, d.stack.Name)
	if err != nil || running.Phase != api.DeploymentRunning || running.GoesBack() {
		return false
	}
	update, err := d.Cluster.DeploymentEvents(ctx, running.ID, endpoint.DeploymentEventsParams{})
	i := slices.IndexFunc(update.Events, func(e api.DeploymentEvent) bool { return e.Progress != nil })
	if err != nil || i < 0 {
		return false
	}
	unfinished := update.Events[i].Progress.Unfinished
	return len(unfinished) > 0 && !slices.ContainsFunc(unfinished, func(name string) bool { return !d.stack.Has(name) })
}
