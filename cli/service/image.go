package service

import (
	"context"

	"github.com/distribution/reference"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/service/deploy"
)

// withoutDigest returns an image reference as users write it, with the tag but without the pinned digest.
func withoutDigest(image string) string {
	ref, err := reference.ParseNormalizedNamed(image)
	if err != nil {
		return image
	}
	if tagged, ok := ref.(reference.NamedTagged); ok {
		if plain, err := reference.WithTag(reference.TrimNamed(ref), tagged.Tag()); err == nil {
			return reference.FamiliarString(plain)
		}
	}
	return image
}

// PinImage pins a task's image to the digest that the image's tag has in the registry, so that all nodes run
// the same image. It returns a warning if the registry does not respond.
func PinImage(ctx context.Context, cli *command.CLI, task *swarm.TaskSpec, auth string) (warnings []string) {
	return deploy.PinImage(ctx, cli.Client, cli.Cluster(), task, auth)
}

// PinRebuilt pins the digest of an image that was rebuilt on the nodes under the same name, without querying
// a registry. If the request fails, the image reference is left unchanged.
func PinRebuilt(ctx context.Context, cli *command.CLI, c *swarm.ContainerSpec) {
	found, err := cli.Cluster().RebuiltImage(ctx, endpoint.RebuiltImageParams{Image: c.Image})
	if err == nil && found.Descriptor != nil && found.Descriptor.Digest != "" {
		c.Image += "@" + found.Descriptor.Digest
	}
}
