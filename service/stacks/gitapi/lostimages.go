package gitapi

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// rebuildPause is the minimum time between two rebuilds of a commit, unless a webhook requests a rebuild.
const rebuildPause = 5 * time.Minute

// MissingImages returns the names of the services that cannot start tasks because their image is not available.
func MissingImages(v *store.View, g *api.GitStack) (names []string) {
	for s := range v.Services.By(store.ByStack, g.Stack) {
		if _, lost := lostImageOf(v, g, s); lost || isRejectedForImage(v, s) {
			names = append(names, s.Spec.Name)
		}
	}
	slices.Sort(names)
	return names
}

// lostImageOf returns the leader's record that no node has a service's image, unless that record is outdated.
func lostImageOf(v *store.View, g *api.GitStack, s *api.Service) (api.LostImage, bool) {
	i := slices.IndexFunc(g.LostImages, func(l api.LostImage) bool { return l.ServiceID == s.ID && l.Revision == s.Revision })
	if i < 0 {
		return api.LostImage{}, false
	}
	for t := range v.Tasks.By(store.ByService, s.ID) {
		if t.Revision == s.Revision && isServing(v, t) {
			return api.LostImage{}, false
		}
	}
	return g.LostImages[i], true
}

// isServing reports whether a task runs on a node that is not down.
func isServing(v *store.View, t *api.Task) bool {
	n, ok := v.Nodes.Get(t.NodeID)
	return ok && n.Status.State != swarm.NodeStateDown && t.Status.State == swarm.TaskStateRunning
}

// isRejectedForImage reports whether a service should have a running task but has none, and its most recent
// task was rejected because the image was not found. This is detected immediately, and also works for images
// from a registry.
func isRejectedForImage(v *store.View, s *api.Service) bool {
	var last *api.Task
	wanted := false
	for t := range v.Tasks.By(store.ByService, s.ID) {
		if t.OneOff != nil {
			continue
		}
		if isServing(v, t) {
			return false
		}
		wanted = wanted || api.Before(t.DesiredState, swarm.TaskStateShutdown)
		if t.Revision == s.Revision && api.Terminal(t.Status.State) && (last == nil || t.CreatedAt.After(last.CreatedAt)) {
			last = t
		}
	}
	return wanted && last != nil && last.Status.State == swarm.TaskStateRejected && last.StatusReason().Code == api.ReasonNoImage
}

// needsRebuild reports whether the deployed commit should be deployed again in order to rebuild an image that
// was lost. A rebuild must not undo changes that a user has made since, such as a rollback.
func needsRebuild(v *store.View, g *api.GitStack, now time.Time) bool {
	switch {
	case len(g.LostImages) == 0, g.Last.State == api.GitDeploying:
		return false
	case g.Last.State != api.GitDeployed && !g.Last.Rebuild:
		return false // The deployment of a later commit has failed, and failed commits are not retried.
	case g.Last.Rebuild && g.Asked == g.Looked && now.Sub(g.Last.EndedAt) < rebuildPause:
		return false
	}
	for s := range v.Services.By(store.ByStack, g.Stack) {
		if image, lost := lostImageOf(v, g, s); lost && image.Rebuild {
			return len(Drift(v, g)) == 0
		}
	}
	return false
}

// repeatsDeployedCommit reports whether deploying a commit would be a rebuild of the commit that is already
// deployed. The only other reason to deploy the same commit and spec again is that an earlier leader did not
// finish the deployment.
func repeatsDeployedCommit(g *api.GitStack, commit string) bool {
	last := g.Last
	return last != nil && last.Given == g.Given && last.Commit == commit && (last.State != api.GitDeploying || last.Rebuild)
}

// markAsRebuild marks a deployment as an automatic rebuild. A rebuild does not update other services to newer
// images for their tags, and does not change the commit status on the git server.
func (d *deployment) markAsRebuild() {
	d.record.Rebuild = true
	d.target.token = secret.Value{}
	if cmp.Or(d.job.ResolveImage, "always") == "always" {
		d.job.ResolveImage = "changed"
	}
}

// forgetRefusedRebuild clears the record of a refused image rebuild, so that the commit is shown as deployed
// again. It does so only if the rebuild changed nothing and the image that was missing from all nodes is
// available again.
func (f *follower) forgetRefusedRebuild(ctx context.Context) {
	isObsolete := func(g *api.GitStack) bool {
		return g.Last != nil && g.Last.Rebuild && g.Last.State == api.GitRefused && g.Live != nil && len(g.LostImages) == 0
	}
	if g, ok := f.Control.View().GitStacks.Get(f.id); !ok || !isObsolete(g) {
		return
	}
	f.change(ctx, func(g *api.GitStack) bool {
		if !isObsolete(g) {
			return false
		}
		g.Last = g.Live
		return true
	})
}
