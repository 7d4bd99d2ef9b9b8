package images

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Config configures a Fetcher.
type Config struct {
	Engine Engine
	// Store is this node's content store, which is tried before other nodes. It is optional.
	Store *Store
	// Find returns the other nodes that have one of the images with these IDs.
	Find func(ctx context.Context, w Wanted) ([]api.ImageSource, error)
	// Turn asks the leader whether this node should pull an image with a digest from the registry, wait, or
	// get the image from other nodes.
	Turn func(ctx context.Context, r api.ImageTurnRequest) (api.ImageTurn, error)
	// Describe asks another node for the description of an image (DescribeCall).
	Describe func(ctx context.Context, s api.ImageSource, r Request) (api.ImageInfo, error)
	// Open asks another node to send the data of an image (SendCall), and returns the response body.
	Open func(ctx context.Context, s api.ImageSource, r Request) (io.ReadCloser, error)
	Log  *zap.Logger
}

// Wanted is an image that a service needs.
type Wanted struct {
	Name string
	IDs  []string // any of these image IDs is acceptable; they are builds for different platforms
}

// Fetcher gets images from other nodes. Tasks that need the same image share a download.
type Fetcher struct {
	cfg Config
	log *zap.Logger

	mu      sync.Mutex
	running map[string]*fetch    // downloads in progress, keyed by the wanted image IDs
	bad     map[string]time.Time // when a node last sent corrupted data, keyed by image ID and node ID
}

// fetch is one download of an image from other nodes, shared by all tasks that wait for the image.
type fetch struct {
	cancel context.CancelFunc
	done   chan struct{} // closed when err is set
	err    error

	// Guarded by Fetcher.mu.
	waiting map[*waiter]struct{}
	last    string
}

type waiter struct{ note func(string) }

// New returns a Fetcher.
func New(cfg Config) *Fetcher {
	return &Fetcher{cfg: cfg, log: cfg.Log.Named("images"), running: map[string]*fetch{}, bad: map[string]time.Time{}}
}

// Fetch gets an image from another node. It calls note with the progress.
func (f *Fetcher) Fetch(ctx context.Context, w Wanted, note func(string)) error {
	me := &waiter{note}
	x := f.join(ctx, w, me)
	defer f.leave(w, x, me)
	select {
	case <-x.done:
		return x.err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// join adds a waiter to the running download of an image, and starts the download if none is running.
func (f *Fetcher) join(ctx context.Context, w Wanted, me *waiter) *fetch {
	f.mu.Lock()
	defer f.mu.Unlock()
	key := strings.Join(w.IDs, " ")
	x := f.running[key]
	if x == nil {
		x = &fetch{done: make(chan struct{}), waiting: map[*waiter]struct{}{}}
		// other tasks may still need the download after this caller is canceled
		ctx, x.cancel = context.WithCancel(context.WithoutCancel(ctx))
		f.running[key] = x
		go func() {
			x.err = f.fetch(ctx, w, func(text string) { f.tell(x, text) })
			f.end(key, x)
			close(x.done)
		}()
	}
	x.waiting[me] = struct{}{}
	if x.last != "" {
		me.note(x.last)
	}
	return x
}

// leave removes a waiter from a download. If that was the last waiter, leave cancels the download and waits
// for it to stop.
func (f *Fetcher) leave(w Wanted, x *fetch, me *waiter) {
	f.mu.Lock()
	delete(x.waiting, me)
	last := len(x.waiting) == 0
	if key := strings.Join(w.IDs, " "); last && f.running[key] == x {
		delete(f.running, key) // new callers must not join a download that is being canceled
	}
	f.mu.Unlock()
	if last {
		x.cancel()
		<-x.done
	}
}

func (f *Fetcher) end(key string, x *fetch) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.running[key] == x {
		delete(f.running, key)
	}
}

func (f *Fetcher) tell(x *fetch, text string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	x.last = text
	for w := range x.waiting {
		w.note(text)
	}
}

func (f *Fetcher) isBad(id, nodeID string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return time.Since(f.bad[id+nodeID]) < badFor
}

func (f *Fetcher) sources(ctx context.Context, w Wanted) ([]api.ImageSource, error) {
	// A node that builds for other platforms may have stored only images that it cannot run itself.
	if own := f.cfg.Store.sources(w); len(own) > 0 && f.canRunStored(ctx, own[0].IDs) {
		return own, nil
	}
	return f.cfg.Find(ctx, w)
}

func (f *Fetcher) canRunStored(ctx context.Context, ids []string) bool {
	platform, _, err := f.cfg.Engine.ImageHost(ctx)
	for id, image := range f.cfg.Store.Held(ids) {
		if err == nil && api.ImageRunsOn(image.Platform, platform) && !f.isBad(id, ownStore) {
			return true
		}
	}
	return false
}

func (f *Fetcher) describe(ctx context.Context, s api.ImageSource, r Request) (api.ImageInfo, error) {
	if s.NodeID == ownStore {
		return f.cfg.Store.describe(r)
	}
	return f.cfg.Describe(ctx, s, r)
}

func (f *Fetcher) open(ctx context.Context, s api.ImageSource, r Request) (io.ReadCloser, error) {
	if s.NodeID == ownStore {
		return f.cfg.Store.open(r)
	}
	return f.cfg.Open(ctx, s, r)
}

// badFor is how long a node is not asked again for an image after it has sent corrupted data for that image.
const badFor = 10 * time.Minute

// attempts limits how often an image download starts from the beginning. A download is restarted if a node
// sent corrupted data, or if layers were removed from this engine during the download.
const attempts = 4

func (f *Fetcher) fetch(ctx context.Context, w Wanted, note func(string)) error {
	platform, containerd, err := f.cfg.Engine.ImageHost(ctx)
	if err != nil {
		return err
	}
	info, err := f.choose(ctx, w, platform, nil)
	if err != nil {
		return err
	}
	t := transfer{f: f, want: w, info: info, containerd: containerd, note: note}
	err = t.run(ctx)
	if !info.Manifest || !errors.As(err, new(*noSource)) {
		return err
	}
	// The original and a converted copy have different layer blobs, so one cannot continue the download of the other.
	if other, failed := f.choose(ctx, w, platform, &info); failed == nil {
		t.info = other
		return t.run(ctx)
	}
	return err
}

func (t transfer) run(ctx context.Context) (err error) {
	for i := range attempts {
		var again bool
		if again, err = t.attempt(ctx, i > 0); err == nil || !again || ctx.Err() != nil {
			break
		}
		t.f.log.Warn("cannot get an image; trying again", zap.String("image", t.want.Name), zap.Error(err))
	}
	return err
}

// choose selects, from the wanted image IDs, the image that runs on this node's platform, in the form in which the nearest
// node has it. It skips the form that tried describes.
func (f *Fetcher) choose(ctx context.Context, w Wanted, platform string, tried *api.ImageInfo) (api.ImageInfo, error) {
	sources, err := f.sources(ctx, w)
	if err != nil {
		return api.ImageInfo{}, &noSource{reason(err)}
	}
	why, others := []string{}, []string{}
	for _, id := range w.IDs {
		for _, s := range holders(sources, id, "") {
			info, err := f.describe(ctx, s, Request{ID: id})
			if err != nil {
				why = append(why, s.Name+": "+reason(err))
				continue
			}
			if info.ID != id { // the ID must match, because all downloaded data is verified against it
				why = append(why, s.Name+": it described a different image")
				continue
			}
			if tried != nil && tried.ID == id && tried.Converted == info.Converted {
				continue
			}
			if api.ImageRunsOn(info.Platform, platform) {
				return info, nil
			}
			others = append(others, info.Platform)
			break
		}
	}
	switch {
	case len(others) > 0:
		slices.Sort(others)
		return api.ImageInfo{}, errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(
			"image %s is for %s, and this node is %s: build it for this platform, too, or keep the service off this node with --constraint node.platform.arch==%s",
			w.Name, strings.Join(slices.Compact(others), ", "), platform, strings.Split(others[0]+"/", "/")[1]))
	case len(why) > 0:
		return api.ImageInfo{}, &noSource{strings.Join(why, "; ")}
	}
	return api.ImageInfo{}, &noSource{"no node that can be reached has it"}
}

// markBadSources records that the given nodes sent corrupted data for an image.
func (f *Fetcher) markBadSources(id string, nodes map[string]bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for node := range nodes {
		f.bad[id+node] = time.Now()
	}
}

// unique returns a list without duplicates, in the original order. An image may contain the same layer twice.
func unique(list []string) (out []string) {
	for _, s := range list {
		if !slices.Contains(out, s) {
			out = append(out, s)
		}
	}
	return out
}

// Copy downloads a spare copy of an image from another node, unless the engine already has the image.
func (f *Fetcher) Copy(ctx context.Context, c api.ImageCopy) error {
	w := Wanted{Name: c.LocalName(), IDs: c.IDs}
	here, err := f.cfg.Engine.Image(ctx, w.Name, w.IDs)
	if err != nil {
		return err
	}
	// A node that builds images for other platforms may have only builds that it cannot run itself.
	for _, id := range here.Held {
		if f.canRun(ctx, id) {
			return nil
		}
	}
	return f.Fetch(ctx, w, func(string) {})
}

// canRun reports whether a local image is known to match the platform of the engine's host.
func (f *Fetcher) canRun(ctx context.Context, id string) bool {
	info, err := f.cfg.Engine.ImageInfo(ctx, id)
	if err != nil {
		return false
	}
	platform, _, err := f.cfg.Engine.ImageHost(ctx)
	return err == nil && api.ImageRunsOn(info.Platform, platform)
}

// nameSpareCopy tags a spare copy of an image with the service's image name when a task needs the image, as
// if the task had downloaded it. A failure does not affect the task, because the container is then created
// from the image ID.
func (f *Fetcher) nameSpareCopy(ctx context.Context, w Wanted, here api.NodeImage) {
	if len(here.Held) == 0 || slices.Contains(w.IDs, here.ID) {
		return
	}
	if err := f.cfg.Engine.NameSpareCopy(ctx, here.Held[0], w.Name); err != nil && ctx.Err() == nil {
		f.log.Warn("cannot tag the spare copy of an image", zap.String("image", w.Name), zap.Error(err))
	}
}
