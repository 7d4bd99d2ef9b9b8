package builder

import (
	"context"
	"maps"
	"slices"
	"time"

	"go.uber.org/zap"
)

const (
	// cleanInterval is the time between two rounds of the cleaner, and the timeout of a round.
	cleanInterval = 10 * time.Minute
	// trimInterval is the time between two checks of the age and total size of the build contexts.
	trimInterval = time.Hour
	// pruneInterval is the longest time between two checks of the build cache. The cache grows even without builds,
	// because it keeps the layers of removed images.
	pruneInterval = 24 * time.Hour
	// stackGrace is how long after its last build a stack keeps its data even if it does not exist. A new stack exists
	// only when all of its builds have succeeded.
	stackGrace = time.Hour
	// meteredAskInterval is the time between two requests to the leader from a node on a metered connection.
	meteredAskInterval = 24 * time.Hour
)

// cleaner bounds the build contexts and the engine's build cache, and removes the data of stacks that no longer exist.
// On a node that has not built anything, it sends no requests.
type cleaner struct {
	cfg      Config
	contexts *cache
	history  *history
	log      *zap.Logger

	trimmed time.Time
	asked   time.Time       // when the leader was last asked
	missing []string        // the leader's last answer
	pruned  time.Time       // when the engine's cache was last pruned
	removed map[string]bool // the removed stacks at that time
}

func (c *cleaner) clean(ctx context.Context, now time.Time) {
	if now.Sub(c.trimmed) >= trimInterval {
		c.contexts.trim(0, now)
		c.trimmed = now
	}
	ctx, cancel := context.WithTimeout(ctx, cleanInterval)
	defer cancel()
	builds := c.history.list()
	removed := c.removedStacks(ctx, idleStacks(builds, now), now)
	// Listing the cache is expensive on engines before API 1.42, which also measure all volumes for it.
	isDue := len(builds) > 0 && now.Sub(c.pruned) >= pruneInterval
	for _, b := range builds {
		if removed[b.Stack] {
			c.contexts.remove(b.Context)
		}
		isDue = isDue || b.End.Add(releaseDelay).After(c.pruned) || removed[b.Stack] && !c.removed[b.Stack]
	}
	if !isDue {
		return
	}
	if err := c.prune(ctx, builds, removed); err != nil {
		c.log.Info("cannot prune the build cache", zap.Error(err))
		return
	}
	c.pruned = now
	c.removed = removed
}

// idleStacks returns the stacks whose last build ended at least stackGrace ago.
func idleStacks(builds []pastBuild, now time.Time) []string {
	active := map[string]bool{}
	for _, b := range builds {
		active[b.Stack] = active[b.Stack] || b.End.IsZero() || now.Sub(b.End) < stackGrace
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(active)), func(stack string) bool { return active[stack] })
}

// removedStacks returns the stacks that the leader has reported as missing twice in a row. A stack that is removed and
// deployed again right away therefore keeps its cache.
func (c *cleaner) removedStacks(ctx context.Context, stacks []string, now time.Time) map[string]bool {
	if len(stacks) == 0 {
		c.missing = nil
		return nil
	}
	if c.cfg.Metered() && now.Sub(c.asked) < meteredAskInterval {
		return nil
	}
	c.asked = now
	missing, err := c.cfg.MissingStacks(ctx, stacks)
	if err != nil {
		c.log.Debug("the managers did not report which stacks exist", zap.Error(err))
		return nil
	}
	removed := map[string]bool{}
	for _, stack := range missing {
		removed[stack] = slices.Contains(c.missing, stack)
	}
	c.missing = missing
	return removed
}

func (c *cleaner) prune(ctx context.Context, builds []pastBuild, removed map[string]bool) error {
	disk, err := c.cfg.EngineDisk(ctx)
	if err != nil {
		return err
	}
	records, err := c.cfg.Engine.BuildCache(ctx)
	if err != nil {
		return err
	}
	if ids := planPrune(records, builds, removed, diskShare(disk)); len(ids) > 0 {
		if err := c.cfg.Engine.PruneBuildCache(ctx, ids); err != nil {
			return err
		}
		// The engine may have kept some of the records.
		if records, err = c.cfg.Engine.BuildCache(ctx); err != nil {
			return err
		}
	}
	c.history.remove(obsoleteBuilds(builds, records, func(key string) bool { return !c.contexts.lastUsed(key).IsZero() }))
	return nil
}
