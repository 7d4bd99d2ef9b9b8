package daemon

import (
	"context"
	"sync/atomic"

	"shoal/cluster/api"
	"shoal/cluster/rpc"
	"shoal/service/policy/admission"
	"shoal/task/imagegc"
	"shoal/task/usage"
)

// newImageGC returns the garbage collector that removes unused images from this node. ask is nil if the node
// cannot contact the managers.
func (h *host) newImageGC(state func() *api.NodeState, ask rpc.Target) *imagegc.Collector {
	return imagegc.New(imagegc.Config{
		Engine: h.engine.Images, Record: h.images, State: state, Removed: h.metrics.ImagesRemoved.Inc, Log: h.log,
		Full: func(ctx context.Context) (float64, error) {
			fs, err := h.disk.measure(ctx)
			return fs.Pressure(), err
		},
		Needed: func(ctx context.Context, images []api.LocalImage) (needed []string, err error) {
			return admission.NeededImagesCall.Ask(ctx, ask, images)
		},
	})
}

// engineDisk measures the usage of the disk that holds Docker Engine's data directory.
type engineDisk struct {
	find func(context.Context) (string, error)
	dir  atomic.Pointer[string] // nil until Docker Engine has reported its data directory
}

func (d *engineDisk) measure(ctx context.Context) (api.FileSystem, error) {
	dir := d.dir.Load()
	if dir == nil {
		found, err := d.find(ctx)
		if err != nil {
			return api.FileSystem{}, err
		}
		dir = &found
		d.dir.Store(dir)
	}
	return usage.FileSystemOf(*dir)
}
