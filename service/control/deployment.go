package control

import (
	"context"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/records/deployments"
	"github.com/shoal-cluster/shoal/service/records/releases"
)

// Deployment identifies the deployment, rollback or removal of a stack that a request belongs to; see
// api.DeploymentHeader.
type Deployment struct {
	Stack  string
	Number uint64
	// Volumes are those that the deployment's stack declares.
	Volumes []api.VolumeSpec
	// IsPlanned is set if the leader runs the deployment. It has checked the plan as a whole before the first step.
	IsPlanned bool
}

type deploymentKey struct{}

// WithDeployment returns the context for a request of a deployment. It returns an error if a later deployment has taken
// over the stack. Reads fail, too, so that a deployment that only waits does not report the result of the later one.
func (c *Control) WithDeployment(ctx context.Context, d Deployment) (context.Context, error) {
	if c.May(access.Read, access.Services, "", d.Stack) != nil {
		return ctx, nil // The answer must not reveal the deployments of a stack that the caller cannot see.
	}
	order := releases.Stack(c.View(), d.Stack)
	if err := deployments.CheckNumber(order, d.Number); err != nil {
		return ctx, err
	}
	return context.WithValue(ctx, deploymentKey{}, d), nil
}

// DeploymentOf returns the deployment that a request belongs to, if there is one.
func DeploymentOf(ctx context.Context) (Deployment, bool) {
	d, ok := ctx.Value(deploymentKey{}).(Deployment)
	return d, ok
}

// CheckDeployment returns an error if a transaction belongs to a deployment that a later one has replaced. The
// transaction then depends on the stored order, so it cannot be committed after a later deployment has taken over.
func CheckDeployment(ctx context.Context, tx *store.Tx) error {
	d, ok := DeploymentOf(ctx)
	if !ok {
		return nil
	}
	order, isStored := tx.StoredStacks.One(store.ByName, d.Stack)
	if !isStored {
		return nil
	}
	tx.Check(order)
	return deployments.CheckNumber(order, d.Number)
}

// TrackPreparation records a request until done is called, if it belongs to a deployment that is not submitted yet.
// Canceling that deployment ends the returned context.
func (c *Control) TrackPreparation(ctx context.Context) (_ context.Context, done func()) {
	if d, ok := DeploymentOf(ctx); ok && (c.rights.May(access.Update, access.Services, d.Stack) || c.rights.LogOnly) {
		if order := releases.Stack(c.View(), d.Stack); d.Number > order.Winner && d.Number <= order.Last {
			return c.Preparations.Track(ctx, d.Stack, d.Number)
		}
	}
	return ctx, func() {}
}

// IsPreparing reports whether a deployment is being prepared that began before the deployment of a request, if it has one.
func (c *Control) IsPreparing(ctx context.Context, order *api.StoredStack) bool {
	before := order.Last + 1
	if d, ok := DeploymentOf(ctx); ok && d.Stack == order.Stack {
		before = d.Number
	}
	return c.Preparations.HasBetween(order.Stack, max(order.Winner, order.Canceled), before)
}

// SubmitDeployment stores a deployment of a stack, which the leader then runs with the caller's rights.
func (c *Control) SubmitDeployment(ctx context.Context, stack string, request api.DeploymentRequest) (api.DeploymentStatus, error) {
	submission := deployments.Submission{Stack: stack, Request: request, Submitter: c.Submitter(), Who: c.CallerName(), Now: c.Now()}
	submission.MayOnlyCreate = len(request.Images) == 0 && c.MayOnlyCreate(stack)
	return deployments.Submit(ctx, c.Store, submission)
}

// MayOnlyCreate reports whether the caller may create services in a stack, but not update them.
func (c *Control) MayOnlyCreate(stack string) bool {
	mayUpdate := c.rights.May(access.Update, access.Services, stack) || c.rights.LogOnly
	return !mayUpdate && c.rights.May(access.Create, access.Services, stack)
}

// Submitter returns the caller in the form that is stored with a deployment.
func (c *Control) Submitter() api.Submitter {
	return api.Submitter{Requester: c.caller.Requester(), From: c.caller.From, Node: c.caller.Node, OnBehalf: c.caller.OnBehalf}
}

// CallerOf returns the caller for the steps of a deployment. Each step needs the rights that the submitter has at that
// moment. A token or login that expires meanwhile stays valid, because the deployment could otherwise not even be reverted.
func CallerOf(s api.Submitter) access.Caller {
	if s.Requester == nil {
		return access.Caller{}
	}
	caller := access.OnBehalfOf(s.Requester)
	caller.From, caller.Node, caller.OnBehalf = s.From, s.Node, s.OnBehalf
	caller.IgnoresExpiry = true
	return caller
}
