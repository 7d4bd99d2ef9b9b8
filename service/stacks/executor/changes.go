package executor

import (
	"context"
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// clockInterval is the longest wait for a change of the cluster. The rules that only need time to pass, such as those
// for a service without progress, are evaluated that often.
const clockInterval = time.Second

// coalesceFor is the shortest time between two looks at a stack, so that many changes of its tasks cost one look.
const coalesceFor = 10 * time.Millisecond

// AwaitChange returns when the stack's services, their tasks or the nodes have changed since the last call, or after a
// limit. It fails only if ctx ends.
func (k *Cluster) AwaitChange(ctx context.Context, limit time.Duration) error {
	timeout := time.NewTimer(limit)
	defer timeout.Stop()
	for notify.Sleep(ctx, coalesceFor) {
		select {
		case <-ctx.Done():
		case <-timeout.C:
			return nil
		case <-k.Feed.Ready():
			v, changes, all := k.Feed.TakeView()
			if all || slices.ContainsFunc(changes, func(change store.Dirty) bool { return concerns(v, change, k.Deployment.Stack) }) {
				return nil
			}
		}
	}
	return ctx.Err()
}

// concerns reports whether the change of a service, task or node may matter to a stack.
func concerns(v *store.View, change store.Dirty, stack string) bool {
	serviceID := change.ID
	switch change.Kind {
	case api.KindNode:
		return true
	case api.KindTask:
		t, exists := v.Tasks.Get(change.ID)
		if !exists {
			t, exists = change.Old.(*api.Task)
		}
		if !exists {
			return false
		}
		serviceID = t.ServiceID
	}
	s, exists := v.Services.Get(serviceID)
	return !exists || s.Spec.Labels[api.StackLabel] == stack
}
