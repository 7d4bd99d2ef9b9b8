package daemon

import (
	"context"

	"shoal/cluster/api"
	"shoal/cluster/rpc"
	"shoal/service/policy/admission"
	"shoal/task/imagegc"
)

// newImageGC returns the garbage collector that removes unused images from this node. ask is nil if the node
// cannot contact the managers.
func (h *host) newImageGC(state func() *api.NodeState, ask rpc.Target) *imagegc.Collector {
	return imagegc.New(imagegc.Config{
		Engine: h.engine.Images, Record: h.images, State: state, Removed: h.metrics.ImagesRemoved.Inc, Log: h.log,
		Full: func(ctx context.Context) (float64, error) {
			fs, err := h.disk.measureFullest(ctx)
			return fs.Pressure(), err
		},
		Needed: func(ctx context.Context, images []api.LocalImage) (needed []string, err error) {
			return admission.NeededImagesCall.Ask(ctx, ask, images)
		},
	})
}
