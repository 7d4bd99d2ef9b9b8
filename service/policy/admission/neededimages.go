package admission

import (
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/records/releases"
)

// NeededImages returns the IDs of those images on a node that the cluster still needs. This includes the
// images of every stored revision, so that services can roll back without pulling.
func NeededImages(c *control.Control, of []api.LocalImage) []string {
	var needs api.ImageNeeds
	for r := range c.View().Revisions.All() {
		needs.Add(r)
	}
	releases.AddImages(c.View(), &needs)
	needed := []string{}
	for _, i := range of {
		if needs.Has(i) {
			needed = append(needed, i.ID)
		}
	}
	return needed
}
