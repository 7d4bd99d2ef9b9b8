package daemon

import (
	"context"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/rpc"
	"github.com/shoal-cluster/shoal/service/policy/admission"
	"github.com/shoal-cluster/shoal/task/imagegc"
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
