package stacks

import (
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
	"github.com/shoal-cluster/shoal/service/records/deployments"
)

// This file checks that the leader runs a deployment to its end: without its client, after a failure, and when it is canceled.

// endsWithin is how long the operator waits for a deployment whose client was killed.
const endsWithin = 2 * time.Minute

func (a *area) cancelActions() []play.Action {
	return []play.Action{{Name: "stack-cancel", Weight: 2, Do: a.cancel, Draw: func(d *play.Draft) (story.Args, bool) {
		name, ok := a.drawStack(d, isDeployedByHand)
		if !ok {
			return nil, false
		}
		return a.drawFile(d, name).args().With("after", d.Between(200*time.Millisecond, 8*time.Second)), true
	}}}
}

// cancel deploys a file, kills the client, and cancels the deployment.
func (a *area) cancel(r *play.Run, args story.Args) {
	f := fileOf(args)
	before := a.known(f.stack).releases
	a.deploy(r, f.args().With("interrupt", args.Duration("after")))
	op := a.beginOperation(f.stack, operation{retries: true})
	outcome := r.Shoal("stack", "cancel", f.stack)
	a.endOperation(op)
	r.Shoal("stack", "deployments", f.stack)
	if outcome.OK() {
		a.checkReverted(r, "the deployment of "+f.stack+" was canceled", op, before)
	}
}

// checkWithoutClient waits for a deployment whose client was killed, and checks it like one whose client has waited.
func (a *area) checkWithoutClient(r *play.Run, op *operation, f file, worked bool, before releases) {
	if d := deployments.Last(r.State(), op.stack); d == nil || d.Status.Time.Before(op.began) || len(d.Images) > 0 {
		return // The client was killed before it had submitted the deployment.
	}
	outcome := r.Manager().Run(world.Command{Args: []string{"stack", "watch", op.stack}, Timeout: endsWithin})
	if a.isExcused(r, op) || a.status(op).overlapped {
		return
	}
	r.Reach("check: a deployment ends without its client")
	claim := "the deployment of " + f.version.String() + " to " + op.stack + " has lost its client"
	switch {
	case outcome.OK():
		a.checkDeployed(r, claim, op, f)
	case worked && a.isCalm(r, op.stack):
		r.Violationf(deploymentChecker, "%s, and has not succeeded although the file is good: %s", claim, outcome)
	default:
		a.checkReverted(r, claim, op, before)
	}
}

// checkReverted requires that a stack serves the last file that has worked, if its last deployment has ended without success.
func (a *area) checkReverted(r *play.Run, claim string, op *operation, before releases) {
	v := r.State()
	d := deployments.Last(v, op.stack)
	if d == nil || !d.Status.HasFailed() || before.current == nil || before.failedSince || a.status(op).overlapped {
		return
	}
	if a.isDisturbed(r, op.stack, before.since) || a.updatesAutomatically(v, op.stack, before.since) {
		return
	}
	r.Reach("check: a failed deployment is reverted as a whole")
	a.checkServing(r, claim, a.wantsOfFile(v, *before.current, op.stack), false)
}

// deploysInBackground reports whether the leader has been running a deployment since a time that had begun before, or
// has been reverting one whose tasks crashed after its success.
func deploysInBackground(v *store.View, name string, since time.Time, onlyReverts bool) bool {
	return slices.ContainsFunc(deployments.Of(v, name), func(d *api.StoredDeployment) bool {
		isRecent := !d.Status.HasEnded() || d.Status.EndedAt.After(since)
		return isRecent && (d.Status.FailedLater || !onlyReverts && d.Status.Time.Before(since))
	})
}
