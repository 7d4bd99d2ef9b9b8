package docker

import (
	"context"
	"fmt"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/client"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/imagerefs"
)

// nameBases gives the base images of a build the names by which its Dockerfile refers to them. A name is missing if an
// image was removed and built again with the same ID, because its service then keeps the earlier name.
func (bs *Builds) nameBases(ctx context.Context, c *client.Client, r *api.BuildRequest) error {
	for _, base := range r.Bases {
		if _, err := c.ImageInspect(ctx, base.Name); !errdefs.IsNotFound(err) {
			continue // The build reports other errors.
		}
		for _, id := range base.IDs {
			id = bs.images.localImageRef(ctx, id)
			found, err := c.ImageInspect(ctx, id)
			if err != nil || !api.ImageRunsOn(platformOf(found), withoutVariant(r.Platform)) {
				continue
			}
			if err := c.ImageTag(ctx, id, base.Name); err != nil {
				return fmt.Errorf("name base image %s: %w", base.Name, translateError(err))
			}
			break
		}
	}
	return nil
}

// usesBuiltImages reports whether a Dockerfile uses images that are in no registry. The engine cannot build it with the
// option to pull, which applies to all images.
func usesBuiltImages(r *api.BuildRequest) bool { return len(r.Bases) > 0 || r.AdditionalContexts > 0 }

// withLatestImages returns a Dockerfile in which each image from a registry has its current digest. This has the same
// effect as the option to pull.
func (bs *Builds) withLatestImages(ctx context.Context, c *client.Client, r *api.BuildRequest) (string, error) {
	options, latest := imagerefs.Options{Args: r.Args, Target: r.Target}, map[string]string{}
	for _, name := range imagerefs.List(r.Dockerfile, options) {
		if api.IsBuilt(name) || pinned(name) {
			continue
		}
		found, err := c.DistributionInspect(ctx, name, r.Logins[api.ImageHost(name)].Reveal())
		if err != nil && lostEngine(err) {
			return "", engineLost(err)
		}
		if err != nil {
			return "", fmt.Errorf("cannot get image %s: %s", name, bs.images.explainPull(nil, name, err))
		}
		latest[name] = name + "@" + found.Descriptor.Digest.String()
	}
	return imagerefs.Replace(r.Dockerfile, options, latest), nil
}
