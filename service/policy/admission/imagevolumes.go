package admission

import (
	"context"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/control/feature"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// ImageVolumes handles the API request for the VOLUME instructions of an image. An image that neither the
// registry nor a node can describe is no error here, because creating a service with that image reports the cause.
func ImageVolumes(
	ctx context.Context, c *control.Control, in feature.Query[endpoint.ImageVolumesParams],
) (endpoint.ImageVolumePaths, error) {
	image, onlyOnNodes := specs.CutRebuilt(in.Params.Image)
	if _, err := specs.ParseImage(image); err != nil {
		return endpoint.ImageVolumePaths{}, control.Invalid("image %q is not a valid image reference: %v", image, err)
	}
	if in.Params.Registry && c.Facts != nil && !onlyOnNodes && !api.IsBuilt(image) {
		ctx, cancel := context.WithTimeout(c.LimitImage(ctx, image), registryTime)
		defer cancel()
		if paths, err := c.Facts.Volumes(ctx, image, c.View().RegistryAuths(image, in.Params.RegistryAuth)); err == nil {
			return endpoint.ImageVolumePaths{Known: true, Paths: paths}, nil
		}
	}
	name, _, _ := strings.Cut(image, "@")
	var out endpoint.ImageVolumePaths
	answers := nodeImages(ctx, c, specs.ImageName(name), nil)
	if len(api.FirstImages(answers).IDs) == 0 {
		// After a prune, a built image may be only in content stores, which know it by its ID.
		for _, id := range FirstImages(c.View(), name, nil).IDs {
			answers = append(answers, nodeImages(ctx, c, id, nil)...)
		}
	}
	for _, found := range answers {
		if found.ID != "" {
			out.Known = true
			out.Paths = append(out.Paths, found.Volumes...)
		}
	}
	slices.Sort(out.Paths)
	out.Paths = slices.Compact(out.Paths)
	return out, nil
}
