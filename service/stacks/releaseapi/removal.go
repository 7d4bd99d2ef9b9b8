package releaseapi

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/networks/networkapi"
	"github.com/shoal-cluster/shoal/service/records/releases"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/service/rules/scheduler"
	"github.com/shoal-cluster/shoal/service/rules/stoporder"
	"github.com/shoal-cluster/shoal/service/secrets"
)

// This file removes the objects of a stack, for "down" and "stack rm", for previews, and for the copies that verify a backup.

// ErrWaitsForDependents is the error of RemoveInOrder if services remain because their dependents have not exited yet.
var ErrWaitsForDependents = errors.New("services wait for their dependents to stop")

// StackObjects returns the services, secrets, configs and networks of a stack. Services come before what they use.
func StackObjects(v *store.View, stack string) (objects []api.StackObject) {
	for s := range v.Services.By(store.ByStack, stack) {
		objects = append(objects, api.StackObject{Kind: api.KindService, Name: s.Spec.Name, ID: s.ID})
	}
	for _, f := range filesOf(v, stack) {
		objects = append(objects, api.StackObject{Kind: f.Of, Name: f.Spec.Name, ID: f.ID})
	}
	for _, n := range networksOf(v, stack) {
		objects = append(objects, api.StackObject{Kind: api.KindNetwork, Name: n.Spec.Name, ID: n.ID})
	}
	kinds := []api.Kind{api.KindService, api.KindSecret, api.KindConfig, api.KindNetwork}
	slices.SortFunc(objects, func(a, b api.StackObject) int {
		return cmp.Or(cmp.Compare(slices.Index(kinds, a.Kind), slices.Index(kinds, b.Kind)), strings.Compare(a.Name, b.Name))
	})
	return objects
}

// RemoveInOrder removes as many of the objects as it can without waiting, and reports each attempt. A service is not removed
// before its dependents have exited, because its DNS name and its IP address go with it. A deadline that is not zero ends that
// wait early enough for the remaining tasks to exit.
func RemoveInOrder(
	ctx context.Context, c *control.Control, stack string, objects []api.StackObject, deadline time.Time, report func(api.StackObject, error),
) (failed error) {
	remove := func(o api.StackObject) {
		if err := removeObject(ctx, c, o); !errdefs.IsNotFound(err) {
			report(o, err)
			failed = errors.Join(failed, err)
		}
	}
	services := map[string]api.StackObject{}
	var names []string
	for _, o := range objects {
		if o.Kind == api.KindService {
			services[o.Name] = o
			names = append(names, o.Name)
		}
	}
	for i, stage := range stoporder.Stages(names, releases.Dependencies(c.View(), stack)) {
		if failed != nil {
			break // A service that remains keeps its dependencies.
		}
		if i > 0 && len(stage) > 0 && awaitsDependents(c.View(), stack, c.Now(), deadline) {
			return ErrWaitsForDependents
		}
		for _, name := range stage {
			remove(services[name])
		}
	}
	for _, o := range objects[len(names):] {
		remove(o)
	}
	return failed
}

func removeObject(ctx context.Context, c *control.Control, o api.StackObject) error {
	switch o.Kind {
	case api.KindService:
		return serviceapi.Remove(ctx, c, o.ID)
	case api.KindNetwork:
		return networkapi.Remove(ctx, c, o.ID)
	}
	return secrets.Remove(ctx, c, o.Kind, o.ID)
}

// RemoveObjects makes one attempt to remove all objects of a stack. It reports whether tasks still run, which may use the
// stack's volumes. The error says what is left.
func RemoveObjects(ctx context.Context, c *control.Control, stack string) (isRunning bool, left error) {
	left = RemoveInOrder(ctx, c, stack, StackObjects(c.View(), stack), time.Time{}, func(api.StackObject, error) {})
	if hasServices(c.View(), stack) || HasExitingTasks(c.View(), stack) {
		return true, errors.Join(left, errors.New("tasks have not stopped"))
	}
	return false, left
}

// exitingTasks returns the tasks of a stack's removed services that still have containers on nodes that are up.
func exitingTasks(v *store.View, stack string) iter.Seq2[*api.Task, swarm.TaskSpec] {
	return func(yield func(*api.Task, swarm.TaskSpec) bool) {
		for r := range v.Revisions.All() {
			if _, exists := v.Services.Get(r.ServiceID); exists || r.Spec.Labels[api.StackLabel] != stack {
				continue
			}
			for t := range v.Tasks.By(store.ByService, r.ServiceID) {
				n, ok := v.Nodes.Get(t.NodeID)
				isExiting := t.Revision == r.ID && ok && n.Status.State == swarm.NodeStateReady && !api.Terminal(t.Status.State)
				if isExiting && !yield(t, r.Spec.TaskTemplate) {
					return
				}
			}
		}
	}
}

// HasExitingTasks reports whether tasks of a stack's removed services still have containers on nodes that are up.
func HasExitingTasks(v *store.View, stack string) bool {
	for range exitingTasks(v, stack) {
		return true
	}
	return false
}

// removalMargin is the time that a removal needs in addition to the stop_grace_period of its tasks.
const removalMargin = 10 * time.Second

// awaitsDependents reports whether tasks of a stack's removed services are still within their time to exit.
func awaitsDependents(v *store.View, stack string, now, deadline time.Time) bool {
	for s := range v.Services.By(store.ByStack, stack) {
		if !deadline.IsZero() && deadline.Sub(now) <= stoporder.GracePeriod(s.Spec.TaskTemplate)+removalMargin {
			return false
		}
	}
	for t, spec := range exitingTasks(v, stack) {
		if scheduler.Wanted(t) || now.Sub(t.UpdatedAt).Abs() < stoporder.ExitLimit(spec) {
			return true
		}
	}
	return false
}
