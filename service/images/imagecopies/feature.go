package imagecopies

import (
	"github.com/shoal-cluster/shoal/service/control/feature"
)

// Feature returns the feature that keeps images without a registry on more than one node.
func Feature(controller *Controller) feature.Feature {
	return feature.Feature{
		Jobs: []feature.Job{{Name: "image copies", Run: feature.WithoutControl(controller.Run)}},
	}
}
