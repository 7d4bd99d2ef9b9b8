package imagegc

import (
	"context"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// builtGrace is how long an image built by the cluster is kept even though nothing refers to it. The
// deployment that needs the image may still be building other images.
const builtGrace = 3 * api.MaxBuildTime

// builtTags records when each tag of a cluster-built image was first seen on the engine. The times are lost
// when the daemon restarts, which only delays the removal of images.
type builtTags map[string]time.Time

// old returns the images that the cluster built more than grace ago and that no container uses. An image that
// also has a tag given by the user is never returned.
func (seen builtTags) old(all []Image, now time.Time, grace time.Duration) (out []Image) {
	here := map[string]bool{}
	for _, i := range all {
		old := len(i.Tags) > 0 && !i.InUse && !i.IsParent
		for _, tag := range i.Tags {
			if _, ok := seen[tag]; !ok && api.IsBuilt(tag) {
				seen[tag] = now
			}
			here[tag] = true
			old = old && api.IsBuilt(tag) && now.Sub(seen[tag]) >= grace
		}
		if old {
			out = append(out, i)
		}
	}
	for tag := range seen {
		if !here[tag] {
			delete(seen, tag)
		}
	}
	return out
}

// collectBuilt removes cluster-built images that no service or rollback needs, regardless of disk usage. Each
// deployment adds such an image, and no other tool knows about these images.
func (c *Collector) collectBuilt(ctx context.Context, all []Image, now time.Time) {
	old := c.built.old(all, now, builtGrace)
	if len(old) == 0 || c.metered() && now.Sub(c.askedBuilt) < meteredBuiltEvery {
		return
	}
	c.askedBuilt = now
	asked := make([]api.LocalImage, len(old))
	for i := range old {
		asked[i] = old[i].references()
	}
	needed, err := c.needed(ctx, asked)
	if err != nil {
		c.log.Debug("the managers did not report which images are needed", zap.Error(err))
		return
	}
	for i := range old {
		if slices.Contains(needed, old[i].ID) {
			continue
		}
		if _, err := c.remove(ctx, &old[i]); err != nil && ctx.Err() == nil {
			c.log.Warn("cannot remove an image", zap.String("image", name(&old[i])), zap.Error(err))
		}
	}
}
