package images

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/containerd/errdefs"
)

const (
	// permitFor is how long the leader's permission to send an image to a node is cached. A download may make
	// many requests while it waits for a free transfer slot.
	permitFor = 10 * time.Second
	// permitTTLWithoutLeader is how long a cached permission to send an image stays valid while the leader is unreachable.
	permitTTLWithoutLeader = 5 * time.Minute
	// permitTime is the timeout for asking the leader for permission to send an image.
	permitTime = 10 * time.Second
)

// Permission is the request that a node sends to the leader before it sends an image to another node.
type Permission struct {
	NodeID  string // the node that wants to receive the image
	ImageID string
}

// permits caches which nodes are allowed to download which images. Refusals are not cached, because a node
// may be assigned a task with the image at any time.
type permits struct {
	ask func(context.Context, Permission) error

	mu      sync.Mutex
	granted map[Permission]time.Time
}

func (p *permits) check(ctx context.Context, want Permission) error {
	now := time.Now()
	p.mu.Lock()
	at, known := p.granted[want]
	p.mu.Unlock()
	if known && now.Sub(at) < permitFor {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, permitTime)
	defer cancel()
	err := p.ask(ctx, want)
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case err == nil:
		maps.DeleteFunc(p.granted, func(_ Permission, at time.Time) bool { return now.Sub(at) >= permitTTLWithoutLeader })
		if p.granted == nil {
			p.granted = map[Permission]time.Time{}
		}
		p.granted[want] = now
		return nil
	case errdefs.IsPermissionDenied(err):
		delete(p.granted, want)
		return err
	case known && now.Sub(at) < permitTTLWithoutLeader:
		return nil
	}
	return errdefs.ErrUnavailable.WithMessage("the node cannot ask the leader whether it may send the image: " + reason(err))
}
