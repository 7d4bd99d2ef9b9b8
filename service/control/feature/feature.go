// Package feature defines the value with which a feature of shoal plugs into the daemon: the handlers of its API
// endpoints, its answers to calls from other nodes, and the jobs that it runs on the leader.
// Package internal/daemon/features lists these values.
package feature

import (
	"context"
	"net/http"

	"github.com/shoal-cluster/shoal/cluster/lib/reconcile"
	"github.com/shoal-cluster/shoal/cluster/rpc"
	"github.com/shoal-cluster/shoal/service/control"
)

// Feature is everything that one feature adds to a manager.
type Feature struct {
	// Endpoints handle API requests from clients. They get all their dependencies from the request's handle
	// to the cluster state (control.Control), because the API server is created before the node becomes a
	// manager.
	Endpoints []Handler
	// NodeCalls handle remote procedure calls from other nodes, which arrive on the port for traffic between nodes.
	NodeCalls []NodeCall
	// Jobs run while this manager is the leader.
	Jobs []Job
}

// NodeCall creates the handler for a remote procedure call between nodes. Its argument is the manager's
// handle to the cluster state (control.Control).
type NodeCall func(*control.Control) rpc.Endpoint

// Answer makes a function the handler of a remote procedure call between nodes.
func Answer[In, Out any](call rpc.Call[In, Out], answer func(context.Context, *control.Control, In) (Out, error)) NodeCall {
	return func(c *control.Control) rpc.Endpoint {
		return call.Handle(func(r *http.Request, in In) (Out, error) { return answer(r.Context(), c, in) })
	}
}

// AnswerFromNode makes a function the handler of a remote procedure call between nodes, like Answer, and also
// passes the ID of the calling node to the function.
func AnswerFromNode[In, Out any](
	call rpc.Call[In, Out],
	answer func(ctx context.Context, c *control.Control, nodeID string, in In) (Out, error),
) NodeCall {
	return func(c *control.Control) rpc.Endpoint {
		return call.HandleFromNode(func(ctx context.Context, nodeID string, in In) (Out, error) { return answer(ctx, c, nodeID, in) })
	}
}

// Job is work that only the leader does. It runs again after an error, so it must read its state from the store each time.
type Job struct {
	// Name identifies the job in the log and in metrics.
	Name string
	Run  func(context.Context, *control.Control) error
}

// WithoutControl adapts a function for use as a background job on the leader. It is for functions that
// already have their dependencies and need no handle to the cluster state (control.Control).
func WithoutControl(run func(context.Context) error) func(context.Context, *control.Control) error {
	return func(ctx context.Context, _ *control.Control) error { return run(ctx) }
}

// List is a list of features.
type List []Feature

// Endpoints returns the endpoint handlers of all features.
func (l List) Endpoints() []Handler {
	var all []Handler
	for _, f := range l {
		all = append(all, f.Endpoints...)
	}
	return all
}

// NodeCalls returns the handlers of all features for remote procedure calls from other nodes. The handlers
// access the cluster state through the given manager's handle (control.Control).
func (l List) NodeCalls(c *control.Control) []rpc.Endpoint {
	var all []rpc.Endpoint
	for _, f := range l {
		for _, bind := range f.NodeCalls {
			all = append(all, bind(c))
		}
	}
	return all
}

// Jobs returns the background jobs that all features run on the leader. The jobs access the cluster state
// through the given manager's handle (control.Control).
func (l List) Jobs(c *control.Control) []reconcile.Job {
	var all []reconcile.Job
	for _, f := range l {
		for _, job := range f.Jobs {
			all = append(all, reconcile.Job{Name: job.Name, Run: func(ctx context.Context) error { return job.Run(ctx, c) }})
		}
	}
	return all
}
