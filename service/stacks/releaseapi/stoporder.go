package releaseapi

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/records/releases"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/service/rules/scheduler"
	"github.com/shoal-cluster/shoal/service/rules/stoporder"
)

// removeDependentsFirst removes the services of a stack whose dependents have exited. It returns an error if services remain.
func removeDependentsFirst(ctx context.Context, c *control.Control, stack string) error {
	v := c.View()
	var names []string
	ids := map[string]string{}
	for s := range v.Services.By(store.ByStack, stack) {
		names = append(names, s.Spec.Name)
		ids[s.Spec.Name] = s.ID
	}
	for _, stage := range stoporder.Stages(names, releases.Dependencies(v, stack)) {
		if len(stage) > 0 && hasExitingTasks(c.View(), stack, c.Now()) {
			return errors.New("services wait for their dependents to stop")
		}
		var failed error
		for _, name := range stage {
			if err := serviceapi.Remove(ctx, c, ids[name]); !errdefs.IsNotFound(err) {
				failed = errors.Join(failed, err)
			}
		}
		if failed != nil {
			return failed
		}
	}
	return nil
}

// hasExitingTasks reports whether tasks of a stack's removed services are still within their time to exit, on nodes that are up.
func hasExitingTasks(v *store.View, stack string, now time.Time) bool {
	for r := range v.Revisions.All() {
		if _, exists := v.Services.Get(r.ServiceID); exists || r.Spec.Labels[api.StackLabel] != stack {
			continue
		}
		isExiting := func(t *api.Task) bool {
			n, ok := v.Nodes.Get(t.NodeID)
			hasTime := scheduler.Wanted(t) || now.Sub(t.UpdatedAt).Abs() < stoporder.ExitLimit(r.Spec.TaskTemplate)
			return t.Revision == r.ID && ok && n.Status.State == swarm.NodeStateReady && !api.Terminal(t.Status.State) && hasTime
		}
		if slices.ContainsFunc(slices.Collect(v.Tasks.By(store.ByService, r.ServiceID)), isExiting) {
			return true
		}
	}
	return false
}
