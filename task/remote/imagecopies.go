package remote

import (
	"context"
	"encoding/json"
	"io"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/session"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// imageInventoryCall asks a node which of the given images it has. imageCopyCall tells a node to download an
// image from other nodes.
var (
	imageInventoryCall = session.Question[api.ImageQuestion, api.ImageInventory]{Name: "image-inventory"}
	imageCopyCall      = session.Output[api.ImageCopy]{Name: "image-copy"}
)

// inventoryTimeout limits how long the leader waits for the image inventory of a node in a LAN.
const inventoryTimeout = 5 * time.Second

// ImageCopier downloads spare copies of images from other nodes; see images.Fetcher.
type ImageCopier interface {
	Copy(ctx context.Context, c api.ImageCopy) error
}

// ImageStore keeps images outside the engine; see images.Store.
type ImageStore interface {
	Held(ids []string) map[string]api.HeldImage
	// Image describes a stored image. It returns the zero value if the store does not have the image.
	Image(id string) api.NodeImage
	// Keep begins to store images, and reports whether any of them is still being stored.
	Keep(ids []string) (isStoring bool)
}

// imageInventory returns which of the requested images this node has, in its Docker engine or in its content store.
func (n *Node) imageInventory(ctx context.Context, q api.ImageQuestion) (api.ImageInventory, error) {
	held, err := n.Engine.Images.HeldImages(ctx, q.IDs)
	if err != nil {
		return api.ImageInventory{}, err
	}
	out := api.ImageInventory{Held: held}
	if n.StoredImages != nil {
		inEngine := slices.DeleteFunc(q.Keep, func(id string) bool { return held[id] == api.HeldImage{} })
		out.Storing = n.StoredImages.Keep(inEngine)
		maps.Copy(held, n.StoredImages.Held(q.IDs))
	}
	if q.Store {
		out.Store = &api.ImageStore{}
		// If the disk cannot be measured, copying the image will show whether there is enough space.
		if disk, err := n.FileSystem(ctx); err == nil {
			out.Store.Disk = disk
		}
	}
	return out, nil
}

// ImageInventory asks a node which of the given images it has.
func (n *Nodes) ImageInventory(ctx context.Context, nodeID string, q api.ImageQuestion) (api.ImageInventory, error) {
	ctx, cancel := context.WithTimeout(ctx, inventoryTimeout+n.Sessions.Delay(nodeID))
	defer cancel()
	return imageInventoryCall.AskNode(ctx, n.Sessions, nodeID, q)
}

// copyImage downloads a spare copy of an image. The download is canceled when the leader stops waiting for it.
func (n *Node) copyImage(ctx context.Context, c api.ImageCopy, w io.Writer) error {
	return reportDownload(w, func() error { return n.Images.Copy(ctx, c) })
}

// reportDownload runs the download of an image, and writes its result for awaitDownload.
func reportDownload(w io.Writer, download func() error) error {
	// Send an empty write first, because the leader waits only briefly for the start of an answer.
	if _, err := w.Write(nil); err != nil {
		return err
	}
	result := copyResult{}
	if err := download(); err != nil {
		result.Error = err.Error()
	}
	return json.NewEncoder(w).Encode(result)
}

// copyResult is the output of imageCopyCall and imagePullCall.
type copyResult struct {
	Error string `json:",omitempty"`
}

// CopyImage tells a node to download an image from other nodes, and returns when the download has finished or
// failed. The node is permitted to download the image only during this call.
func (n *Nodes) CopyImage(ctx context.Context, nodeID string, c api.ImageCopy) error {
	defer n.PermitImages(nodeID, []api.ImageCopy{c})()
	out, err := imageCopyCall.Call(ctx, n.Sessions, nodeID, c)
	if err != nil {
		return err
	}
	return awaitDownload(ctx, out)
}

// awaitDownload reads the result of a download from a node, and closes the stream.
func awaitDownload(ctx context.Context, out io.ReadCloser) error {
	defer out.Close()
	// Closing the stream unblocks a pending read and cancels the download.
	defer context.AfterFunc(ctx, func() { _ = out.Close() })()
	var result copyResult
	if err := json.NewDecoder(out).Decode(&result); err != nil {
		return errdefs.ErrUnavailable.WithMessage("the leader lost its connection to the node")
	}
	if result.Error != "" {
		return errdefs.ErrUnknown.WithMessage(result.Error)
	}
	return nil
}

// PermitImages implements control.Builders.
func (n *Nodes) PermitImages(nodeID string, images []api.ImageCopy) (revoke func()) {
	permit := &copyPermit{nodeID: nodeID, images: images}
	n.copies.mu.Lock()
	defer n.copies.mu.Unlock()
	n.copies.permits = append(n.copies.permits, permit)
	return func() {
		n.copies.mu.Lock()
		defer n.copies.mu.Unlock()
		n.copies.permits = slices.DeleteFunc(n.copies.permits, func(p *copyPermit) bool { return p == permit })
	}
}

// runningCopies tracks the images that nodes may download without having a task for them: spare copies, and the base
// images of builds. The zero value is ready to use.
type runningCopies struct {
	mu      sync.Mutex
	permits []*copyPermit
}

type copyPermit struct {
	nodeID string
	images []api.ImageCopy
}

// nodes returns the sorted IDs of the nodes that may download a matching image.
func (r *runningCopies) nodes(matches func(api.ImageCopy) bool) (nodeIDs []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, p := range r.permits {
		if slices.ContainsFunc(p.images, matches) {
			nodeIDs = append(nodeIDs, p.nodeID)
		}
	}
	slices.Sort(nodeIDs)
	return slices.Compact(nodeIDs)
}

// targets returns the sorted IDs of the nodes that are copying the given image.
func (r *runningCopies) targets(ids []string) []string {
	return r.nodes(func(image api.ImageCopy) bool { return slices.Equal(image.IDs, ids) })
}

// allows reports whether a node is copying an image that has this ID on one of its platforms.
func (r *runningCopies) allows(nodeID, imageID string) bool {
	return slices.Contains(r.nodes(func(image api.ImageCopy) bool { return slices.Contains(image.IDs, imageID) }), nodeID)
}

// withoutMetered removes each source node that is on a metered link if nodes on unmetered links have all of
// its images too.
func withoutMetered(v *store.View, sources []api.ImageSource) []api.ImageSource {
	isMetered := func(s api.ImageSource) bool {
		node, ok := v.Nodes.Get(s.NodeID)
		return ok && node.Metered()
	}
	elsewhere := map[string]bool{}
	for _, s := range sources {
		for _, id := range s.IDs {
			elsewhere[id] = elsewhere[id] || !isMetered(s)
		}
	}
	return slices.DeleteFunc(sources, func(s api.ImageSource) bool {
		return isMetered(s) && !slices.ContainsFunc(s.IDs, func(id string) bool { return !elsewhere[id] })
	})
}
