package remote

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/containerd/errdefs"

	"shoal/cluster/store"
	"shoal/internal/api"
)

// reuseFor is how long the nodes' answer about an image serves further requests, counted from
// the question: whoever creates many services with one image then waits for the nodes only
// now and then. Nobody builds an image again in that time.
const reuseFor = 100 * time.Millisecond

// imageAnswers has what the nodes just said of images. The zero value is ready.
type imageAnswers struct {
	mu     sync.Mutex
	recent map[string]*imageAnswer
}

type imageAnswer struct {
	asked time.Time
	done  chan struct{} // closed when found is set
	found []api.NodeImage
	next  *imageAnswer // replaces this one when that is too old; nil until somebody asks again
}

// latest returns the answer that serves requests now; nil if there is none. The caller holds the lock.
func (r *imageAnswers) latest(key string, now time.Time) *imageAnswer {
	a := r.recent[key]
	for a != nil && now.Sub(a.asked) >= reuseFor {
		a = a.next
	}
	return a
}

// due reports whether the next request should ask again, so that all others need not wait for that later.
func (a *imageAnswer) due(now time.Time) bool {
	return a.next == nil && a.answered() && now.Sub(a.asked) >= reuseFor/2
}

func (a *imageAnswer) answered() bool {
	select {
	case <-a.done:
		return true
	default:
		return false
	}
}

// get returns a recent answer, or waits for a new one.
func (r *imageAnswers) get(key string, ask func() []api.NodeImage) []api.NodeImage {
	now := time.Now()
	r.mu.Lock()
	a := r.latest(key, now)
	if a != nil && !a.due(now) {
		r.mu.Unlock()
		<-a.done // ask has a time limit
		return slices.Clone(a.found)
	}
	maps.DeleteFunc(r.recent, func(other string, _ *imageAnswer) bool { return r.latest(other, now) == nil })
	if r.recent == nil {
		r.recent = map[string]*imageAnswer{}
	}
	next := &imageAnswer{asked: now, done: make(chan struct{})}
	if a != nil {
		a.next = next
	} else {
		a = next
	}
	r.recent[key] = a
	r.mu.Unlock()
	defer close(next.done)
	next.found = ask()
	return slices.Clone(next.found)
}

// peek returns a recent answer if there is one.
func (r *imageAnswers) peek(key string) (found []api.NodeImage, known bool) {
	now := time.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	a := r.latest(key, now)
	if a == nil || a.due(now) || !a.answered() {
		return nil, false
	}
	return slices.Clone(a.found), true
}

func imageKey(name string, ids []string) string { return name + " " + strings.Join(ids, " ") }

// KnownImages implements control.ImageFinder.
func (n *Nodes) KnownImages(name string, ids []string) ([]api.NodeImage, bool) {
	return n.images.peek(imageKey(name, ids))
}

// NodeImages implements control.ImageFinder.
func (n *Nodes) NodeImages(ctx context.Context, name string, ids []string) []api.NodeImage {
	return n.images.get(imageKey(name, ids), func() []api.NodeImage {
		ctx := context.WithoutCancel(ctx) // others may wait for the same answer
		var found []api.NodeImage
		for id, image := range askAll[api.NodeImage](ctx, n, methodImage, imageArgs{name, ids}) {
			image.NodeID = id
			found = append(found, image)
		}
		return found
	})
}

// ImageSources returns the nodes that have images which another node needs for a task.
func (n *Nodes) ImageSources(ctx context.Context, nodeID, name string, ids []string) ([]api.ImageSource, error) {
	v := n.Store.View()
	if !needsImage(v, nodeID, ids) && (len(ids) != 1 || !n.mayHavePulled(ctx, v, nodeID, ids[0])) {
		return nil, errdefs.ErrPermissionDenied.WithMessage("this node has no task that needs image " + name)
	}
	sources := []api.ImageSource{}
	for _, image := range n.NodeImages(ctx, name, ids) {
		node, ok := v.Nodes.Get(image.NodeID)
		if !ok || len(image.Held) == 0 || image.NodeID == nodeID {
			continue
		}
		sources = append(sources, api.ImageSource{
			NodeID: node.ID, Name: node.Description.Hostname, Addr: node.Addr, IDs: image.Held,
			Registry: len(image.Pulled) > 0 || image.Registry && slices.Contains(ids, image.ID),
		})
	}
	n.zones.mark(v, nodeID, name, ids, sources)
	return sources, nil
}

// PermitImage returns an error if a node has no task that needs an image.
func (n *Nodes) PermitImage(ctx context.Context, nodeID, imageID string) error {
	v := n.Store.View()
	for t := range v.Tasks.By(store.ByNode, nodeID) {
		if r, ok := v.Revisions.Get(t.Revision); ok && slices.Contains(r.Images.IDs, imageID) {
			return nil
		}
	}
	if n.mayHavePulled(ctx, v, nodeID, imageID) {
		return nil
	}
	return errdefs.ErrPermissionDenied.WithMessage("the node has no task that needs image " + imageID)
}

// needsImage reports whether a node has a task of a revision with these images.
func needsImage(v *store.View, nodeID string, ids []string) bool {
	for t := range v.Tasks.By(store.ByNode, nodeID) {
		if r, ok := v.Revisions.Get(t.Revision); ok && slices.Equal(r.Images.IDs, ids) {
			return len(ids) > 0
		}
	}
	return false
}
