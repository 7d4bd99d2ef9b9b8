package imagegc

import (
	"context"
	"slices"
	"time"

	"go.uber.org/zap"

	"shoal/internal/api"
)

// builtGrace is how long an image of a build stays although nothing refers to it: its deployment may
// still build others.
const builtGrace = 3 * api.MaxBuildTime

// builtTags remembers since when the engine has each name of a build. A restart only delays removals.
type builtTags map[string]time.Time

// old returns the images that builds of the cluster made longer than grace ago, and that no container uses.
// One that has a name of the user is the user's.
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

// collectBuilt removes the images of builds that nothing can return to, however full the disk is: each
// deployment adds one, and nobody else knows them.
func (c *Collector) collectBuilt(ctx context.Context, all []Image, now time.Time) {
	old := c.built.old(all, now, builtGrace)
	if len(old) == 0 || c.metered() && now.Sub(c.askedBuilt) < meteredBuiltEvery {
		return
	}
	c.askedBuilt = now
	asked := make([]api.LocalImage, len(old))
	for i := range old {
		asked[i] = old[i].LocalImage
	}
	needed, err := c.needed(ctx, asked)
	if err != nil {
		c.log.Debug("the managers do not say which images are needed", zap.Error(err))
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
