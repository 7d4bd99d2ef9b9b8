package admission

import (
	"context"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// ImageVolumes returns the sorted paths of the VOLUME instructions of an image, and false if neither the registry nor a node
// can describe the image. Creating a service with that image then reports the cause.
func ImageVolumes(ctx context.Context, c *control.Control, image string, asksRegistry bool, auth string) (paths []string, isKnown bool) {
	image, onlyOnNodes := specs.CutRebuilt(image)
	if _, err := specs.ParseImage(image); err != nil {
		return nil, false
	}
	if asksRegistry && c.Facts != nil && !onlyOnNodes && !api.IsBuilt(image) {
		ctx, cancel := context.WithTimeout(c.LimitImage(ctx, image), registryTime)
		defer cancel()
		if paths, err := c.Facts.Volumes(ctx, image, c.View().RegistryAuths(image, auth)); err == nil {
			return paths, true
		}
	}
	name, _, _ := strings.Cut(image, "@")
	answers := nodeImages(ctx, c, specs.ImageName(name), nil)
	if len(api.FirstImages(answers).IDs) == 0 {
		// After a prune, a built image may be only in content stores, which know it by its ID.
		for _, id := range FirstImages(c.View(), name, nil).IDs {
			answers = append(answers, nodeImages(ctx, c, id, nil)...)
		}
	}
	for _, found := range answers {
		if found.ID != "" {
			isKnown = true
			paths = append(paths, found.Volumes...)
		}
	}
	slices.Sort(paths)
	return slices.Compact(paths), isKnown
}
