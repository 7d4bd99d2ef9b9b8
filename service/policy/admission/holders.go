package admission

import (
	"fmt"
	"slices"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
)

// OnAnyHolder calls a function for the nodes that have the image with an ID, until one call succeeds.
func OnAnyHolder(v *store.View, found []api.NodeImage, id string, call func(nodeID string) error) error {
	failed := errdefs.ErrFailedPrecondition.WithMessage("no available node has the image")
	for _, image := range found {
		if image.ID != id && !slices.Contains(image.Held, id) {
			continue
		}
		err := call(image.NodeID)
		if err == nil {
			return nil
		}
		failed = fmt.Errorf("node %s: %w", control.NodeName(v, image.NodeID), err)
	}
	return failed
}
