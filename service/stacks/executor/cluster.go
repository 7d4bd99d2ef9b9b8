package executor

import (
	"context"
	"errors"
	"io"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret/redact"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/control/feature"
	"github.com/shoal-cluster/shoal/service/rules/specs"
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

// Cluster is the cluster as one run of a deployment may use it.
type Cluster struct {
	Leader     *control.Control
	Caller     access.Caller
	Deployment control.Deployment
	Host       Host
	// Feed has the changes of services, tasks and nodes.
	Feed *store.Feed
	// BeforeStep, if set, is called before each step, so that tests can change the cluster at that moment.
	BeforeStep func(ctx context.Context, stack string, step Step)
	// condition is set from the check of IfIndex until the first write, because that write changes the index.
	condition *control.Precondition
	// isRollback is set while the steps return the stack to an earlier state; see control.Control.ForRollback.
	isRollback bool
	// lastError keeps a read that is denied at each look at the tasks from filling the audit log.
	lastError string
}

// Step describes one call of an operation of the API. It needs the right to Verb objects of the Kind.
type Step struct {
	Verb  access.Verb
	Kind  access.Kind
	Name  string
	Input any
}

// call runs an operation with the rights that the caller has now, unless a later deployment has taken over the stack.
// A refusal goes to the audit log.
func call[T any](ctx context.Context, k *Cluster, step Step, run func(context.Context, *control.Control) (T, error)) (result T, err error) {
	if k.BeforeStep != nil {
		k.BeforeStep(ctx, k.Deployment.Stack, step)
	}
	if err := ctx.Err(); err != nil {
		return result, err
	}
	c, err := k.Leader.As(k.Caller)
	if err == nil {
		err = c.MayAnywhere(step.Verb, step.Kind)
	}
	if err == nil && k.Deployment.Number != 0 {
		ctx, err = c.WithDeployment(ctx, k.Deployment)
	}
	if err == nil && k.isRollback {
		c = c.ForRollback()
	}
	if err == nil {
		result, err = run(ctx, c)
	}
	if err = userError(err); err != nil && (step.Verb != access.Read || err.Error() != k.lastError) {
		k.lastError = err.Error()
		entry := k.Caller.Entry(string(step.Verb), string(step.Kind), step.Name)
		entry.Stack = k.Deployment.Stack
		k.Host.NoteRefusal(entry, err)
	}
	return result, err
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

// read is call for an operation that changes nothing. The result shares memory with the store, and must not be changed.
// It needs no masks, because the right to deploy a stack includes its values.
func read[T any](ctx context.Context, k *Cluster, kind access.Kind, name string, run func(*control.Control) (T, error)) (T, error) {
	step := Step{Verb: access.Read, Kind: kind, Name: name}
	return call(ctx, k, step, func(_ context.Context, c *control.Control) (T, error) { return run(c) })
}

// write is call for an operation that changes an object of the stack. The operation gets a copy of its input, because the
// store keeps that input.
func write[In, Out any](
	ctx context.Context, k *Cluster, verb access.Verb, kind access.Kind, name string, in In,
	run func(context.Context, *control.Control, In) (Out, error),
) (result Out, err error) {
	copied, err := specs.DeepCopy(in)
	if err != nil {
		return result, err
	}
	if k.condition != nil {
		ctx = control.WithPrecondition(ctx, *k.condition)
	}
	result, err = call(ctx, k, Step{verb, kind, name, in}, func(ctx context.Context, c *control.Control) (Out, error) {
		return run(ctx, c, copied)
	})
	if err == nil {
		k.condition = nil
	}
	return result, err
}

// writeOnly is write for an operation without a result.
func writeOnly[In any](
	ctx context.Context, k *Cluster, verb access.Verb, kind access.Kind, name string, in In,
	run func(context.Context, *control.Control, In) error,
) error {
	_, err := write(ctx, k, verb, kind, name, in, func(ctx context.Context, c *control.Control, in In) (struct{}, error) {
		return struct{}{}, run(ctx, c, in)
	})
	return err
}
