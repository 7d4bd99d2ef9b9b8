// Package imagegc removes images from a node's engine that nothing needs, when its disk becomes
// too full.
//
// Only images that this node pulled for tasks are removed (Record), and of these only what no
// container uses, running or not, and no revision that the managers keep refers to: so each
// service can still roll back without a pull. The leader knows that; without managers, nothing is
// removed. The engine itself refuses to remove what is in use. Images of the cluster's own builds
// are removed by the same rules, but also from a disk with room.
package imagegc

import (
	"context"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"shoal/internal/api"
	"shoal/internal/notify"
	"shoal/task"
)

const (
	// lookEvery is how often the disk is measured, which is one call to the kernel.
	lookEvery = 5 * time.Second
	// updateEvery is how often the record learns which images are in use.
	updateEvery = 10 * time.Minute
	// retryAfter is when it is tried again if there was nothing to remove: the leader is asked
	// each time.
	retryAfter = time.Minute
	// On a metered node, the leader is asked less often: each question costs kilobytes.
	meteredRetryAfter = time.Hour
	meteredBuiltEvery = 24 * time.Hour
	// callTimeout bounds each request to the engine and to the leader.
	callTimeout = time.Minute
)

// Engine has the images.
type Engine interface {
	// Images returns all images.
	Images(ctx context.Context) ([]Image, error)
	// RemoveImage removes an image that is not in use.
	RemoveImage(ctx context.Context, i api.LocalImage) error
}

// Config configures a Collector.
type Config struct {
	Engine Engine
	Record *Record
	// State returns the last state from the managers; nil if there was none.
	State func() *api.NodeState
	// Full returns how full the disk with the engine's data is, in percent.
	Full func(ctx context.Context) (float64, error)
	// Needed asks the leader which of these images a revision refers to, by ID.
	Needed func(ctx context.Context, images []api.LocalImage) ([]string, error)
	// Removed is called for each image that was removed.
	Removed func()
	Log     *zap.Logger
}

// Collector removes images.
type Collector struct {
	cfg Config
	log *zap.Logger
	// removing is held while an image is removed, so that a task that is just assigned does not
	// find it for the last time.
	removing sync.RWMutex

	updated    time.Time // when the record was
	rest       time.Time // until when nothing is tried
	tried      int       // with which mark
	built      builtTags
	askedBuilt time.Time // when the leader was last asked about these

	mu    sync.Mutex
	stuck string
}

// New returns a Collector; Run starts it.
func New(cfg Config) *Collector {
	return &Collector{cfg: cfg, log: cfg.Log.Named("images"), built: builtTags{}}
}

// Stuck says why no image can be removed although the disk is too full; "" if that is not so.
func (c *Collector) Stuck() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.stuck
}

func (c *Collector) setStuck(why string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if why != "" && c.stuck == "" {
		c.log.Warn("the disk is too full, and no image can be removed", zap.String("reason", why))
	}
	c.stuck = why
}

// Run works until ctx ends.
func (c *Collector) Run(ctx context.Context) error {
	for range notify.NowAndEvery(ctx, lookEvery) {
		c.look(ctx, time.Now())
	}
	return nil
}

func (c *Collector) metered() bool {
	s := c.cfg.State()
	return s != nil && s.Node.Metered()
}

// look removes images if the disk is too full.
func (c *Collector) look(ctx context.Context, now time.Time) {
	if now.Sub(c.updated) >= updateEvery {
		if all, err := c.images(ctx, now); err != nil {
			c.log.Debug("cannot list the engine's images", zap.Error(err))
		} else {
			c.collectBuilt(ctx, all, now)
		}
	}
	mark := c.mark()
	full, err := 0.0, error(nil)
	if mark > 0 {
		full, err = c.cfg.Full(ctx)
	}
	switch {
	case err != nil:
		c.log.Debug("cannot measure the engine's disk", zap.Error(err))
		return
	case mark == 0 || full <= float64(mark):
		c.rest = time.Time{}
		c.setStuck("")
		return
	case now.Before(c.rest) && mark == c.tried:
		return
	}
	c.tried = mark
	removed, why := c.collect(ctx, mark, now)
	if ctx.Err() != nil {
		return
	}
	if removed > 0 {
		why = "" // there was something; the next round says whether that was all
	} else {
		c.rest = now.Add(retryAfter)
		if c.metered() {
			c.rest = now.Add(meteredRetryAfter)
		}
	}
	c.setStuck(why)
}

// mark returns from which percentage on images are removed; 0 for never.
func (c *Collector) mark() int {
	if s := c.cfg.State(); s != nil {
		return s.ImageGC
	}
	return 0
}

func (c *Collector) images(ctx context.Context, now time.Time) ([]Image, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	all, err := c.cfg.Engine.Images(ctx)
	if err == nil {
		c.cfg.Record.Update(all, now)
		c.updated = now
	}
	return all, err
}

// collect removes images until the disk has room. why says what keeps it from that.
func (c *Collector) collect(ctx context.Context, mark int, now time.Time) (removed int, why string) {
	all, err := c.images(ctx, now)
	if err != nil {
		return 0, "the engine does not list its images: " + err.Error()
	}
	list, kept := unused(all, c.cfg.Record.lastUse)
	if len(list) == 0 {
		return 0, kept.String()
	}
	asked := make([]api.LocalImage, len(list))
	for i := range list {
		asked[i] = list[i].LocalImage
	}
	needed, err := c.needed(ctx, asked)
	if err != nil {
		return 0, "the managers do not say which images are needed: " + err.Error()
	}
	why = "the engine refuses it"
	for i := range list {
		if slices.Contains(needed, list[i].ID) {
			kept.Needed++
			continue
		}
		gone, err := c.remove(ctx, &list[i])
		switch {
		case ctx.Err() != nil:
			return removed, ""
		case err != nil:
			c.log.Warn("cannot remove an image", zap.String("image", name(&list[i])), zap.Error(err))
			why = "the engine refuses: " + err.Error()
			continue
		case !gone:
			kept.Needed++
			continue
		}
		removed++
		if full, err := c.cfg.Full(ctx); err != nil || full <= enough(mark) {
			return removed, ""
		}
	}
	if kept.Needed == len(list) {
		why = kept.String()
	}
	return removed, why
}

func (c *Collector) needed(ctx context.Context, images []api.LocalImage) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return c.cfg.Needed(ctx, images)
}

// remove removes an image, unless a task of this node needs it by now.
func (c *Collector) remove(ctx context.Context, i *Image) (gone bool, err error) {
	c.removing.Lock()
	defer c.removing.Unlock()
	var own api.ImageNeeds
	if s := c.cfg.State(); s != nil {
		for _, a := range s.Tasks {
			own.Add(a.Revision)
		}
	}
	if own.Has(i.LocalImage) {
		return false, nil
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if err := c.cfg.Engine.RemoveImage(ctx, i.LocalImage); err != nil {
		return false, err
	}
	c.log.Info("removed an image that nothing needs", zap.String("image", name(i)), zap.String("id", i.ID), zap.Uint64("bytes", i.Size))
	c.cfg.Removed()
	return true, nil
}

// name returns what users call an image.
func name(i *Image) string {
	if names := slices.Concat(i.Tags, i.Digests); len(names) > 0 {
		return names[0]
	}
	return i.ID
}

// Guard returns an executor whose pulls see that an image is removed: a task that was assigned
// before a removal began keeps it from that, and a later one finds it gone.
func (c *Collector) Guard(x task.Executor) task.Executor { return guarded{x, c} }

type guarded struct {
	task.Executor
	collector *Collector
}

// Pull implements task.Executor.
func (g guarded) Pull(ctx context.Context, a *api.Assignment, progress func(string)) error {
	g.collector.waitForRemoval()
	return g.Executor.Pull(ctx, a, progress)
}

func (c *Collector) waitForRemoval() {
	c.removing.RLock()
	defer c.removing.RUnlock()
}
