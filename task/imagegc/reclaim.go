package imagegc

import (
	"context"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/task/reclaim"
)

// Reclaimable returns the unused images as a source of disk space. dirs returns the directories of the engine's data.
func (c *Collector) Reclaimable(dirs func(context.Context) []string) reclaim.Source {
	return reclaim.Source{
		Name:  "unused images",
		Class: reclaim.Cache,
		Dirs: func(ctx context.Context) []string {
			if c.usageThreshold() == 0 {
				return nil
			}
			return dirs(ctx)
		},
		IsDue: func(fs api.FileSystem) bool { return c.isDue(fs.Pressure(), time.Now()) },
		Free: func(ctx context.Context, _ string, isEnough func() bool) error {
			c.free(ctx, isEnough, time.Now())
			return nil
		},
	}
}

// isDue reports whether images should be removed at a disk usage. A new threshold ends the backoff.
func (c *Collector) isDue(percent float64, now time.Time) bool {
	mark := c.usageThreshold()
	c.mu.Lock()
	defer c.mu.Unlock()
	return mark > 0 && percent > float64(mark) && (mark != c.tried || !now.Before(c.backoffUntil))
}

func (c *Collector) isAbove(ctx context.Context, percent float64) bool {
	full, err := c.cfg.Full(ctx)
	return err == nil && full > percent
}

// free removes unused images until isEnough is true. Above the threshold, it continues to the target usage.
func (c *Collector) free(ctx context.Context, isEnough func() bool, now time.Time) {
	mark := c.usageThreshold()
	if !c.isAbove(ctx, float64(mark)) {
		c.collect(ctx, isEnough, now)
		return
	}
	removed, why := c.collect(ctx, func() bool { return isEnough() && !c.isAbove(ctx, targetUsage(mark)) }, now)
	switch {
	case removed > 0: // The next round shows whether more can be removed.
		c.recordAttempt("", time.Time{}, mark)
	case c.metered():
		c.recordAttempt(why, now.Add(meteredRetryAfter), mark)
	default:
		c.recordAttempt(why, now.Add(retryAfter), mark)
	}
}
