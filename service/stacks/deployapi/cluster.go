package deployapi

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"slices"
	"time"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/lib/secret/redact"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/control/feature"
	"github.com/shoal-cluster/shoal/service/rules/masking"
)

// Host is what deployments need from the leader's daemon besides the cluster's state.
type Host interface {
	// TaskLogs returns the last lines of a task, in the format of Docker's endpoint for the logs of a task.
	TaskLogs(ctx context.Context, c *control.Control, taskID, tail string) (io.ReadCloser, error)
	// CheckNetworkName fails if the engine has a network of its own with this name.
	CheckNetworkName(ctx context.Context, name string) error
	// NoteRefusal adds the failure of a step to the audit log, unless it is the cluster's fault.
	NoteRefusal(step api.AuditEntry, err error)
}

// cluster implements executor.Cluster. Each method calls an operation of the API with the rights of a caller.
type cluster struct {
	leader *control.Control
	caller access.Caller
	// The other fields are not set for a plan, which only reads.
	host       Host
	deployment control.Deployment
	feed       *store.Feed
	// condition is set from RequireIndex until the first write.
	condition *control.Precondition
}

// operation is an operation of the API with its arguments.
type operation[T any] func(context.Context, *control.Control) (T, error)

// call runs an operation if the caller has the rights for it now, and if the deployment was not superseded.
func call[T any](ctx context.Context, k *cluster, rights endpoint.Rights, run operation[T]) (result T, err error) {
	if err := ctx.Err(); err != nil {
		return result, err
	}
	c, err := k.leader.As(k.caller)
	if err == nil {
		err = feature.Permits(rights)(c)
	}
	if err == nil && k.deployment.Number != 0 {
		ctx, err = c.WithDeployment(ctx, k.deployment)
	}
	if err == nil {
		result, err = run(ctx, c)
	}
	return result, userError(err)
}

// userError gives an error the text that a client of the API would get. A write that was refused because leadership has
// changed says nothing about the deployment.
func userError(err error) error {
	if err == nil {
		return nil
	}
	var undone interface{ Undone() }
	if errors.As(err, &undone) {
		return errdefs.ErrUnavailable.WithMessage(err.Error())
	}
	return redact.WithMessage(err, feature.PlainMessage(err.Error()))
}

// read is call for an operation whose result has specs. It hides the values that the caller may not see, and returns a copy,
// because the planner and the executor edit specs, and the objects of the store must not change.
func read[T any](ctx context.Context, k *cluster, rights endpoint.Rights, run operation[T]) (T, error) {
	return call(ctx, k, rights, func(ctx context.Context, c *control.Control) (T, error) {
		result, err := run(ctx, c)
		if err != nil {
			return result, err
		}
		if !c.SeesAllValues() {
			result = masking.Response(result, c).(T)
		}
		return deepCopy(result)
	})
}

// deepCopy is also used for the specs that are written, because the store keeps them.
func deepCopy[T any](value T) (copied T, err error) {
	raw, err := json.Marshal(value)
	if err == nil {
		err = json.Unmarshal(raw, &copied)
	}
	return copied, err
}

// RequireIndex implements executor.Writer.
func (k *cluster) RequireIndex(_ context.Context, index *uint64) error {
	k.condition = nil
	if index == nil {
		return nil
	}
	k.condition = &control.Precondition{Stack: k.deployment.Stack, Index: *index}
	return k.leader.Holds(*k.condition)
}

// coalesceFor is the shortest time between two looks at a stack, so that many changes of its tasks cost one look.
const coalesceFor = 10 * time.Millisecond

// AwaitChange implements executor.Cluster.
func (k *cluster) AwaitChange(ctx context.Context, limit time.Duration) error {
	timeout := time.NewTimer(limit)
	defer timeout.Stop()
	for notify.Sleep(ctx, coalesceFor) {
		select {
		case <-ctx.Done():
		case <-timeout.C:
			return nil
		case <-k.feed.Ready():
			v, changes, all := k.feed.TakeView()
			if all || slices.ContainsFunc(changes, func(change store.Dirty) bool { return concerns(v, change, k.deployment.Stack) }) {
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
