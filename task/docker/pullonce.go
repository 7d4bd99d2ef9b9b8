package docker

import (
	"context"
	"errors"
	"sync"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/client"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// pulls ensures that a node pulls each image only once per service revision. All tasks of a revision on the
// node then run the same image, even if the tag has moved in the meantime. A registry that is slow to fail
// also delays a service only once instead of once per task.
type pulls struct {
	mu       sync.Mutex
	done     map[string]bool      // done maps the wantedImage.key of each finished pull to whether the image came from a registry.
	inFlight map[string]*pullCall // inFlight holds the pulls in progress, keyed by wantedImage.key.
}

// pullCall is one image pull in progress. All tasks that wait for the pull share its result.
type pullCall struct {
	done   chan struct{}
	pulled bool // the image came from the registry
	err    error
}

// pullsRemembered limits how many finished image pulls are kept in memory. Dropping an entry costs only one
// extra registry request.
const pullsRemembered = 1000

func newPulls() *pulls {
	return &pulls{done: map[string]bool{}, inFlight: map[string]*pullCall{}}
}

// wantedImage describes an image that a service revision needs.
type wantedImage struct {
	ref   string
	ids   []string // The IDs of other images that are also acceptable.
	fixed bool     // If fixed is true, the registry is not contacted when the engine already has the image.
	auths []string // The registry credentials to try.
	// The key that deduplicates pulls: the revision ID, plus the image name for any image other than the
	// revision's main image.
	key   string
	limit *api.OutboundLimit
}

// pullOnce makes sure that the engine has an image. Concurrent calls with the same key share one pull.
func (im *Images) pullOnce(ctx context.Context, c *client.Client, w wantedImage) error {
	for {
		here, err := im.inspectImage(ctx, c, w.ref, nil)
		if err == nil && here.ID == "" {
			here, err = im.inspectImage(ctx, c, w.ref, w.ids)
		}
		if err != nil {
			return err
		}
		local := here.ID != "" || len(here.Held) > 0
		f, first := im.pulls.join(w.key, local, w.fixed)
		if f == nil {
			return nil
		}
		if first {
			f.pulled, f.err = im.pullNow(ctx, c, w, local)
			im.pulls.leave(w.key, f)
			return f.err
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-f.done:
		}
		// If the shared pull was canceled or the engine was unavailable, the error may concern only the
		// caller that started the pull, so try again.
		if !errors.Is(f.err, context.Canceled) && !errdefs.IsUnavailable(f.err) {
			return f.err
		}
	}
}

// join returns the image pull to wait for, and whether the caller is the first and must perform the pull. It
// returns nil if the image is already present.
func (p *pulls) join(key string, local, pinned bool) (f *pullCall, first bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if _, done := p.done[key]; local && (pinned || done) {
		return nil, false
	}
	if f := p.inFlight[key]; f != nil {
		return f, false
	}
	f = &pullCall{done: make(chan struct{})}
	p.inFlight[key] = f
	return f, true
}

func (p *pulls) leave(key string, f *pullCall) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.inFlight, key)
	if f.err == nil {
		if len(p.done) >= pullsRemembered {
			clear(p.done)
		}
		p.done[key] = f.pulled
	}
	close(f.done)
}

// pulled reports whether the image of a revision came from a registry.
func (p *pulls) pulled(revision string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.done[revision]
}
