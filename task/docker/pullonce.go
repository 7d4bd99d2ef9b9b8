package docker

import (
	"context"
	"errors"
	"sync"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/client"

	"shoal/internal/api"
)

// pulls ensures that each image is pulled once per revision. All tasks of a revision on
// a node then run the same image, even if its tag has moved meanwhile, and a registry
// that fails slowly delays a service once instead of once per task.
type pulls struct {
	mu       sync.Mutex
	done     map[string]bool      // by wantedImage.key: whether the image came from a registry
	inFlight map[string]*pullCall // by wantedImage.key
}

// pullCall is one attempt to pull; all tasks that wait for it share its result.
type pullCall struct {
	done   chan struct{}
	pulled bool // the image came from the registry
	err    error
}

// pullsRemembered limits the memory; forgetting costs one request to the registry.
const pullsRemembered = 1000

func newPulls() *pulls {
	return &pulls{done: map[string]bool{}, inFlight: map[string]*pullCall{}}
}

// wantedImage is an image that a revision needs.
type wantedImage struct {
	ref   string
	ids   []string // other images that will do
	fixed bool     // the registry need not be asked if the engine has the image
	auths []string // credentials to try
	key   string   // in pulls: the revision, and for other images than its own also their name
	limit *api.OutboundLimit
}

// pullOnce makes sure that the engine has an image. Calls with the same key share an attempt.
func (e *Executor) pullOnce(ctx context.Context, c *client.Client, w wantedImage) error {
	for {
		here, err := e.inspectImage(ctx, c, w.ref, nil)
		if err == nil && here.ID == "" {
			here, err = e.inspectImage(ctx, c, w.ref, w.ids)
		}
		if err != nil {
			return err
		}
		local := here.ID != "" || len(here.Held) > 0
		f, first := e.pulls.join(w.key, local, w.fixed)
		if f == nil {
			return nil
		}
		if first {
			f.pulled, f.err = e.pullNow(ctx, c, w, local)
			e.pulls.leave(w.key, f)
			return f.err
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-f.done:
		}
		// The first caller may have given up for a reason of its own.
		if !errors.Is(f.err, context.Canceled) && !errdefs.IsUnavailable(f.err) {
			return f.err
		}
	}
}

// join returns the attempt to wait for, and whether the caller must make it; nil if the
// image is present already.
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
