package admission

import (
	"shoal/internal/api"
	"shoal/internal/control"
	"shoal/service/releases"
)

// NeededImages returns which of a node's images are needed, by ID: those of every stored revision,
// so that services can roll back without a pull.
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
