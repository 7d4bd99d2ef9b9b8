package admission

import (
	"context"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/control/feature"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// CompareImages handles the API request that compares two digests of an image.
func CompareImages(
	ctx context.Context, c *control.Control, in feature.Query[endpoint.CompareImagesParams],
) (endpoint.ImageComparison, error) {
	image := in.Params.Image
	name, _, isPinned := strings.Cut(image, "@")
	if _, err := specs.ParseImage(image); err != nil || !isPinned {
		return endpoint.ImageComparison{}, control.Invalid("image %.300q: must be an image name with a digest", image)
	}
	other := name + "@" + in.Params.Digest
	if _, err := specs.ParseImage(other); err != nil {
		return endpoint.ImageComparison{}, control.Invalid("digest %.300q: %v", in.Params.Digest, err)
	}
	ctx, cancel := context.WithTimeout(c.LimitImage(ctx, image), registryTime)
	defer cancel()
	return endpoint.ImageComparison{Same: SameOnAllNodes(ctx, c, image, other, c.View().RegistryAuths(image, in.Params.RegistryAuth))}, nil
}

// SameOnAllNodes reports whether every node gets the same image for two references with digests. It is false if the
// registry does not have both, so a service never stays on a digest that new nodes could not pull.
func SameOnAllNodes(ctx context.Context, c *control.Control, current, next string, logins []string) bool {
	if c.Facts == nil {
		return false
	}
	was, err := c.Facts.PlatformImages(ctx, current, logins)
	if err != nil {
		return false
	}
	is, err := c.Facts.PlatformImages(ctx, next, logins)
	if err != nil {
		return false
	}
	canRun := false
	for n := range c.View().Nodes.All() {
		images := imagesFor(n.Description.Platform, is)
		if !slices.Equal(imagesFor(n.Description.Platform, was), images) {
			return false
		}
		canRun = canRun || len(images) > 0
	}
	return canRun
}

// imagesFor returns the sorted digests among which a node chooses. Nodes do not report the variant of their processor.
func imagesFor(node swarm.Platform, byPlatform map[string]string) (digests []string) {
	nodeSystem, nodeArch := api.SplitPlatform(node.OS + "/" + node.Architecture)
	if strings.HasPrefix(nodeArch, "armv") {
		nodeArch = "arm"
	}
	for platform, digest := range byPlatform {
		if system, arch := api.SplitPlatform(platform); platform == "" || system == nodeSystem && arch == nodeArch {
			digests = append(digests, digest)
		}
	}
	slices.Sort(digests)
	return digests
}
