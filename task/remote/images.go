package remote

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// imageAnswerTTL is how long the nodes' answer about an image is cached, counted from the time of the request. A
// client that creates many services with the same image then only occasionally waits for the nodes. The time
// is too short for an image to be rebuilt.
const imageAnswerTTL = 100 * time.Millisecond

// imageAnswers briefly caches the nodes' answers about images. The zero value is ready to use.
type imageAnswers struct {
	mu     sync.Mutex
	recent map[string]*imageAnswer
}

type imageAnswer struct {
	asked time.Time
	done  chan struct{} // closed once the found field is set
	found []api.NodeImage
	next  *imageAnswer // replaces this answer when it expires; nil until the nodes are asked again
}

// latest returns the cached answer that is valid now, or nil if there is none. The caller must hold the lock.
func (r *imageAnswers) latest(key string, now time.Time) *imageAnswer {
	a := r.recent[key]
	for a != nil && now.Sub(a.asked) >= imageAnswerTTL {
		a = a.next
	}
	return a
}

// due reports whether the next request should refresh the cached answer early, so that other requests do not
// have to wait when it expires.
func (a *imageAnswer) due(now time.Time) bool {
	return a.next == nil && a.answered() && now.Sub(a.asked) >= imageAnswerTTL/2
}

func (a *imageAnswer) answered() bool {
	select {
	case <-a.done:
		return true
	default:
		return false
	}
}

// get returns a cached answer if it is recent enough, and otherwise waits for a new answer from the nodes.
func (r *imageAnswers) get(key string, ask func() []api.NodeImage) []api.NodeImage {
	now := time.Now()
	r.mu.Lock()
	a := r.latest(key, now)
	if a != nil && !a.due(now) {
		r.mu.Unlock()
		<-a.done // This cannot block forever, because the ask function has a timeout.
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

// peek returns the cached answer if it is recent enough. It never asks the nodes.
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
		ctx := context.WithoutCancel(ctx) // Other requests may wait for the same answer, so one caller must not cancel it.
		var found []api.NodeImage
		for id, image := range askAll(ctx, n, imageCall, imageArgs{name, ids}) {
			image.NodeID = id
			found = append(found, image)
		}
		return found
	})
}

// ImageSources returns the nodes from which a node can download an image. The requesting node must need the
// image for a task, or must have been told to copy it.
func (n *Nodes) ImageSources(ctx context.Context, nodeID, name string, ids []string) ([]api.ImageSource, error) {
	v := n.Store.View()
	forTask := needsImage(v, nodeID, ids)
	forCopy := len(ids) > 0 && slices.Contains(n.copies.targets(ids), nodeID)
	if !forTask && !forCopy && (len(ids) != 1 || !n.mayHavePulled(ctx, v, nodeID, ids[0])) {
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
	if forCopy && !forTask {
		sources = withoutMetered(v, sources)
	}
	n.zones.mark(v, nodeID, name, ids, sources, n.copies.targets(ids)...)
	return sources, nil
}

// PermitImage checks whether a node may download an image from another node. It returns an error if the node
// has no task that needs the image and was not told to copy it.
func (n *Nodes) PermitImage(ctx context.Context, nodeID, imageID string) error {
	v := n.Store.View()
	for t := range v.Tasks.By(store.ByNode, nodeID) {
		if r, ok := v.Revisions.Get(t.Revision); ok && slices.Contains(r.Images.IDs, imageID) {
			return nil
		}
	}
	if n.copies.allows(nodeID, imageID) || n.mayHavePulled(ctx, v, nodeID, imageID) {
		return nil
	}
	return errdefs.ErrPermissionDenied.WithMessage("the node has no task that needs image " + imageID)
}

// needsImage reports whether a node has a task whose service revision uses exactly the given image IDs.
func needsImage(v *store.View, nodeID string, ids []string) bool {
	for t := range v.Tasks.By(store.ByNode, nodeID) {
		if r, ok := v.Revisions.Get(t.Revision); ok && slices.Equal(r.Images.IDs, ids) {
			return len(ids) > 0
		}
	}
	return false
}
