package imagecopies

import (
	"context"
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/store"
)

const (
	// awaitLimit limits the wait of a deployment. A large image on a slow link is copied afterwards.
	awaitLimit = 30 * time.Second
	awaitEvery = 50 * time.Millisecond
)

// AwaitCopies waits until the images that shoal has built for a stack's services have all the copies that they can get now.
// It returns the services whose images are still being copied at the time limit.
func (c *Controller) AwaitCopies(ctx context.Context, stack string) (copying []string) {
	ctx, cancel := context.WithTimeout(ctx, awaitLimit)
	defer cancel()
	notify.Until(ctx, awaitEvery, func() bool {
		var done map[string]bool
		if found := c.copied.Load(); found != nil {
			done = *found
		}
		v := c.store.View()
		copying = nil
		for s := range v.Services.By(store.ByStack, stack) {
			isPending := func(n need) bool { return n.current != nil && api.IsBuilt(n.name) && !done[n.current.ID] }
			if slices.ContainsFunc(needsOfService(v, s), isPending) {
				copying = append(copying, s.Spec.Name)
			}
		}
		return len(copying) == 0
	})
	return copying
}

// copiedRevisions returns the IDs of the current revisions for whose images no copy is in progress or about to begin.
func (s *state) copiedRevisions(outcomes []outcome) map[string]bool {
	done := map[string]bool{}
	for _, o := range outcomes {
		if o.current == nil || !o.surveyed {
			continue
		}
		canCopy := slices.ContainsFunc(o.candidates, func(n candidate) bool { return n.obstacle == "" })
		isCopying := canCopy && len(o.holders) > 0 && s.images[o.key].lastError == ""
		isStoring := false
		for nodeID, ids := range imagesToKeep([]outcome{o}) {
			n := s.nodes[nodeID]
			isStoring = isStoring || n.isUntold(ids) || n.isStoring()
		}
		done[o.current.ID] = !isCopying && !isStoring
	}
	return done
}
