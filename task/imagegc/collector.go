// Package imagegc removes unused images from a node's engine when the node's disk usage exceeds a threshold.
//
// It removes only images that this node pulled for tasks (see Record). An image is kept if a running or
// stopped container uses it, or if a service revision stored on the managers refers to it, so that every
// service can roll back without a pull. The leader reports which images the revisions need, so nothing is
// removed while no manager is reachable. The engine also refuses to remove images that are in use. Images
// that the cluster has built are removed by the same rules, but even if disk usage is below the threshold.
package imagegc

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/poll"
	"github.com/shoal-cluster/shoal/task"
)

const (
	// updateEvery is the interval at which the image record is updated with the images that containers use.
	updateEvery = 10 * time.Minute
	// retryAfter is the delay before the next garbage collection if no image could be removed. The delay is
	// needed because each attempt sends a request to the leader.
	retryAfter = time.Minute
	// A node on a metered connection queries the leader less often, because each request costs several kilobytes.
	meteredRetryAfter = time.Hour
	meteredBuiltEvery = 24 * time.Hour
	// callTimeout is the timeout for each request to the engine and to the leader.
	callTimeout = time.Minute
)

// Engine is the part of the node's Docker engine that lists and removes images.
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
	// State returns the latest node state received from the managers, or nil if none has been received.
	State func() *api.NodeState
	// Full returns the usage, in percent, of the fullest disk that holds the engine's data.
	Full func(ctx context.Context) (float64, error)
	// Needed asks the leader which of the given images a service revision refers to, and returns their IDs.
	Needed func(ctx context.Context, images []api.LocalImage) ([]string, error)
	// Removed is called for each image that was removed.
	Removed func()
	Log     *zap.Logger
}

// Collector garbage-collects unused images on a node.
type Collector struct {
	cfg Config
	log *zap.Logger
	// removing is held while an image is being removed, so that a newly assigned task does not find the image
	// just before the image disappears.
	removing sync.RWMutex
	keeps    map[string]int // the number of unreleased Keep calls for each image name; guarded by removing

	// Only Run uses these fields.
	updated    time.Time // when the image record was last updated
	built      builtTags
	askedBuilt time.Time // when the leader was last asked which cluster-built images are needed

	mu           sync.Mutex
	stuck        string
	backoffUntil time.Time // no garbage collection is attempted before this time
	tried        int       // the disk usage threshold of the last attempt
}

// New returns a Collector; Run starts it.
func New(cfg Config) *Collector {
	return &Collector{cfg: cfg, log: cfg.Log.Named("images"), built: builtTags{}, keeps: map[string]int{}}
}

// Stuck returns the reason why no image can be removed even though disk usage is above the threshold. It
// returns "" if there is no such problem.
func (c *Collector) Stuck() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.stuck
}

// recordAttempt notes why no image could be removed, and when to try again. The zero values mean success.
func (c *Collector) recordAttempt(why string, backoffUntil time.Time, mark int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if why != "" && c.stuck == "" {
		c.log.Warn("the disk is too full, and no image can be removed", zap.String("reason", why))
	}
	c.stuck = why
	c.backoffUntil = backoffUntil
	c.tried = mark
}

// Run keeps the record of images up to date, and removes built images that nothing needs, until ctx is canceled.
func (c *Collector) Run(ctx context.Context) error {
	for range poll.NowAndEvery(ctx, poll.Relaxed) {
		c.update(ctx, time.Now())
	}
	return nil
}

func (c *Collector) metered() bool {
	s := c.cfg.State()
	return s != nil && s.Node.Metered()
}

func (c *Collector) update(ctx context.Context, now time.Time) {
	if now.Sub(c.updated) >= updateEvery {
		if all, err := c.images(ctx, now); err != nil {
			c.log.Debug("cannot list the engine's images", zap.Error(err))
		} else {
			c.updated = now
			c.collectBuilt(ctx, all, now)
		}
	}
	if mark := c.usageThreshold(); c.Stuck() != "" && (mark == 0 || !c.isAbove(ctx, float64(mark))) {
		c.recordAttempt("", time.Time{}, mark)
	}
}

// usageThreshold returns the disk usage threshold, in percent, above which images are removed. 0 disables the removal.
func (c *Collector) usageThreshold() int {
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
	}
	return all, err
}

// collect removes unused images until disk usage is low enough. If it cannot free enough space, the second
// result gives the reason.
func (c *Collector) collect(ctx context.Context, isEnough func() bool, now time.Time) (removed int, why string) {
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
		asked[i] = list[i].references()
	}
	needed, err := c.needed(ctx, asked)
	if err != nil {
		return 0, "the managers did not report which images are needed: " + err.Error()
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
		if isEnough() {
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

// remove removes an image, unless a task or build on this node has started to need the image in the meantime.
func (c *Collector) remove(ctx context.Context, i *Image) (gone bool, err error) {
	c.removing.Lock()
	defer c.removing.Unlock()
	var own api.ImageNeeds
	if s := c.cfg.State(); s != nil {
		for _, a := range s.Tasks {
			own.Add(a.Revision)
		}
	}
	if own.Has(i.references()) || c.isKept(i.LocalImage) {
		return false, nil
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if err := c.cfg.Engine.RemoveImage(ctx, i.LocalImage); err != nil {
		return false, err
	}
	c.log.Info("removed an unused image", zap.String("image", name(i)), zap.String("id", i.ID), zap.Uint64("bytes", i.Size))
	c.cfg.Removed()
	return true, nil
}

// name returns the name of an image to show to users: its first tag or digest, or else its ID.
func name(i *Image) string {
	if names := slices.Concat(i.Tags, i.Digests); len(names) > 0 {
		return names[0]
	}
	return i.ID
}

// Guard wraps an executor so that image pulls do not race with image removal. A task that was assigned before
// a removal begins prevents the removal. A task that is assigned later waits for the removal to finish and
// then finds the image missing.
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

// Image is an image of the engine.
type Image struct {
	api.LocalImage
	Size     uint64 // includes layers that are shared with other images
	InUse    bool   // a running or stopped container uses the image
	IsParent bool   // another image on this engine was built on top of this image
	// ClusterIDs are the IDs by which revisions refer to an image that came from the other kind of image store.
	ClusterIDs []string
}

// references returns everything by which a revision may refer to the image. The cluster's IDs are listed as digests,
// which the leader compares with the IDs in revisions.
func (i Image) references() api.LocalImage {
	all := i.LocalImage
	for _, id := range i.ClusterIDs {
		all.Digests = append(slices.Clip(all.Digests), "@"+id)
	}
	return all
}

// kept counts the images that are not removed, by the reason for keeping them.
type kept struct{ InUse, Foreign, Needed int }

// unused returns the images that this node pulled for tasks and that no container uses, least recently used first.
func unused(all []Image, lastUse func(*Image) (time.Time, bool)) (out []Image, k kept) {
	type candidate struct {
		Image
		used time.Time
	}
	var list []candidate
	for i := range all {
		used, own := lastUse(&all[i])
		switch {
		case all[i].InUse:
			k.InUse++
		case !own || all[i].IsParent:
			k.Foreign++
		default:
			list = append(list, candidate{all[i], used})
		}
	}
	slices.SortFunc(list, func(a, b candidate) int { return cmp.Or(a.used.Compare(b.used), cmp.Compare(a.ID, b.ID)) })
	for _, c := range list {
		out = append(out, c.Image)
	}
	return out, k
}

// String says why no image can be removed.
func (k kept) String() string {
	var parts []string
	for _, p := range []struct {
		n    int
		text string
	}{
		{k.InUse, "containers use"},
		{k.Needed, "services or their last revisions need"},
		{k.Foreign, "shoal did not pull"},
	} {
		if p.n > 0 {
			parts = append(parts, fmt.Sprintf("%s %d", p.text, p.n))
		}
	}
	if len(parts) == 0 {
		return "there are no images"
	}
	return "of the images, " + strings.Join(parts, ", ")
}

// targetUsage returns the disk usage, in percent, at which image removal stops after usage has exceeded the
// threshold mark. The target is below the threshold, so that the next pull does not immediately trigger
// another garbage collection.
func targetUsage(mark int) float64 { return float64(mark - min(5, mark/2)) }
