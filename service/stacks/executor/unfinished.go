package executor

import (
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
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
		names = append(names, t.Old.Spec.Name)
	}
	return names
}
