package backups

import (
	"slices"

	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/images/imagecopies"
)

// The saved state has the records of previews, but a backup has neither their data nor their images.

// omitsPreview reports whether a stack is a preview that the backup does not have.
// A backup that lists a preview among its stacks has that preview.
func (b Backup) omitsPreview(v *store.View, stack string) bool {
	return v.Stack(stack).IsPreview() && !slices.Contains(b.Stacks, stack)
}

// neededImages returns the built images that belong in a backup, or that a restore has to get from there.
func (b Backup) neededImages(v *store.View) []imagecopies.Built {
	return slices.DeleteFunc(imagecopies.Needed(v), func(image imagecopies.Built) bool {
		s, exists := v.Services.One(store.ByName, image.Service)
		return exists && b.omitsPreview(v, deployedAs(s))
	})
}
