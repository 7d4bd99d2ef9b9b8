package deploy

import (
	"context"
	"fmt"
	"slices"

	"github.com/containerd/errdefs"

	"shoal/cluster/api"
)

// Of two overlapping deployments of a stack, the one that began later wins; see api.DeploymentHeader.

// Announce tells the leader that a deployment of a stack begins now, and returns the value for Options.Number. Deploy does
// this itself, so only a caller that builds the images before Deploy needs Announce. The result is 0 if the request
// has failed.
func (d Deployer) Announce(ctx context.Context, stack string) uint64 {
	return d.announce(ctx, stack, api.ReleasePreparing)
}

func (d Deployer) announce(ctx context.Context, stack string, as api.ReleaseResult) uint64 {
	ctx, cancel := context.WithTimeout(ctx, recordWithin)
	defer cancel()
	// An error also affects the next request, which reports it.
	answer, _ := d.Cluster.RecordRelease(ctx, stack, api.Deployment{ID: api.NewID(), Result: as})
	return answer.Number
}

// takeNumber gets the deployment's number unless it has one, and sends the number with all further requests.
func (d *deployment) takeNumber(ctx context.Context, as api.ReleaseResult) {
	if d.Number == 0 {
		d.Number = d.announce(ctx, d.stack.Name, as)
	}
	d.sendNumber()
}

// sendNumber adds the deployment's number, if it has one, to all further requests.
func (d *deployment) sendNumber() {
	if d.Number != 0 {
		d.condition.deployment.Store(new(fmt.Sprintf("%s=%d", d.stack.Name, d.Number)))
	}
}

// repeatAnnouncement gets the deployment's number if the first attempt has failed, for example while the leader was
// changing.
func (d *submission) repeatAnnouncement(ctx context.Context) error {
	if d.Number != 0 {
		return nil
	}
	answer, err := d.Cluster.RecordRelease(ctx, d.stack.Name, api.Deployment{ID: api.NewID(), Result: api.ReleasePreparing})
	if errdefs.IsPermissionDenied(err) {
		return nil // A caller who may only create services gets no number.
	}
	d.Number = answer.Number
	return err
}

// isDeploying reports whether a deployment of a stack is in progress.
func (d Deployer) isDeploying(ctx context.Context, stack string) bool {
	all, _ := d.Cluster.Deployments(ctx, stack) // The caller's next request reports an error that lasts.
	return slices.ContainsFunc(all, func(s api.DeploymentStatus) bool { return !s.HasEnded() })
}
