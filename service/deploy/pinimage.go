package deploy

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/distribution/reference"
	"github.com/docker/docker/api/types/swarm"
	dockerclient "github.com/docker/docker/client"

	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/registryauth"
)

// resolveTimeout limits how long to wait for the registry to resolve an image tag. A service can be created
// without the result, and a Docker Engine without internet access takes half a minute to fail.
const resolveTimeout = 10 * time.Second

// resolvedImage is the result of asking a registry about an image.
type resolvedImage struct {
	// image has the digest, unless the lookup has failed.
	image     string
	platforms []swarm.Platform
	// failure is the error of the lookup. onNodes is set if some node has an image of that name all the same.
	failure  error
	onNodes  bool
	warnings []string
}

// pin gives a task the image and its platforms.
func (r resolvedImage) pin(task *swarm.TaskSpec) {
	task.ContainerSpec.Image = r.image
	if len(r.platforms) == 0 {
		return
	}
	if task.Placement == nil {
		task.Placement = &swarm.Placement{}
	}
	task.Placement.Platforms = slices.Clone(r.platforms)
}

// isOnlyOnNodes reports whether the registry has answered that it has no such image, and a node has it. Registries also
// deny access to a repository that does not exist.
func (r resolvedImage) isOnlyOnNodes() bool {
	isDenied := errdefs.IsUnauthorized(r.failure) || errdefs.IsPermissionDenied(r.failure)
	return r.onNodes && (errdefs.IsNotFound(r.failure) || isDenied)
}

// cause says why the lookup has failed.
func (r resolvedImage) cause() string {
	text := r.failure.Error()
	if registryauth.IsExpired(text) {
		return registryauth.ExpiredLogin
	}
	return strings.TrimSpace(strings.TrimPrefix(text, "Error response from daemon: "))
}

// PinImage adds the digest that the image's tag has in the registry, so that all nodes run the same image. If the registry
// does not answer, the image stays as it is, and PinImage returns a warning to print once the service exists.
func PinImage(
	ctx context.Context, docker *dockerclient.Client, cluster *client.Client, task *swarm.TaskSpec, auth string,
) (warnings []string) {
	return RepinImage(ctx, docker, cluster, task, "", auth)
}

// RepinImage is like PinImage for the update of a service that has the image current. If the registry does not answer,
// and the task names the same tag, the task keeps the current digest. A node may have an older image under that tag.
func RepinImage(
	ctx context.Context, docker *dockerclient.Client, cluster *client.Client, task *swarm.TaskSpec, current, auth string,
) (warnings []string) {
	image := task.ContainerSpec.Image
	found := resolveImage(ctx, docker, cluster, image, auth)
	if found.failure != nil && hasDigest(current) && !hasDigest(image) && namesImage(image, current) {
		task.ContainerSpec.Image = current
		return []string{fmt.Sprintf("the service keeps its current image: cannot look up image %s in its registry: %s", image, found.cause())}
	}
	if found.image != current && !hasDigest(image) && IsSameImage(ctx, cluster, current, found.image, auth) {
		task.ContainerSpec.Image = current
		return nil
	}
	found.pin(task)
	return found.warnings
}

func hasDigest(image string) bool { return strings.Contains(image, "@") }

// resolveImage asks the registry for the digest and the platforms of an image.
func resolveImage(ctx context.Context, docker *dockerclient.Client, cluster *client.Client, written, auth string) resolvedImage {
	ctx, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()
	result := resolvedImage{image: written}
	named, err := reference.ParseNormalizedNamed(written)
	if err != nil {
		return result // Let the server reject the invalid image name, because the server's error message is better.
	}
	named = reference.TagNameOnly(named)
	image := reference.FamiliarString(named)
	found, err := docker.DistributionInspect(ctx, image, auth)
	if err != nil {
		result.failure = err
		if !dockerclient.IsErrConnectionFailed(err) { // The next request will report a connection failure.
			names, known := imageNodes(ctx, cluster, image)
			result.onNodes = len(names) > 0
			result.warnings = unpinnedWarnings(image, result, known)
		}
		return result
	}
	if _, pinned := named.(reference.Canonical); !pinned {
		if canonical, err := reference.WithDigest(named, found.Descriptor.Digest); err == nil {
			result.image = reference.FamiliarString(canonical)
		}
	}
	for _, p := range found.Platforms {
		arch := p.Architecture
		// Images report their architecture as "arm", while nodes report the exact ARM version, so the two
		// values would never match.
		if strings.EqualFold(arch, "arm") {
			arch = ""
		}
		result.platforms = append(result.platforms, swarm.Platform{Architecture: arch, OS: p.OS})
	}
	return result
}

// unpinnedWarnings returns the warnings for a service that gets an image without a digest. nodesKnown is false if the
// daemon cannot tell which nodes have the image.
func unpinnedWarnings(image string, r resolvedImage, nodesKnown bool) []string {
	switch {
	case registryauth.IsExpired(r.failure.Error()):
		return []string{fmt.Sprintf("image %s could not be checked: %s", image, registryauth.ExpiredLogin)}
	case r.onNodes:
		return nil // No warning is needed, because the other nodes get the image from a node that has it.
	case nodesKnown:
		return []string{fmt.Sprintf("image %s was not found on any node and could not be verified in a registry: "+
			"build or load it on one node, or check the name", image)}
	}
	const text = "image %s could not be accessed on a registry to record\nits digest. Each node will access %[1]s independently,\n" +
		"possibly leading to different nodes running different\nversions of the image.\n"
	return []string{fmt.Sprintf(text, image)}
}

// imageNodes returns the names of the nodes that have an image. known is false if the daemon cannot tell.
func imageNodes(ctx context.Context, cluster *client.Client, image string) (names []string, known bool) {
	// Use a new timeout, because the registry query may have used up the previous timeout.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), resolveTimeout)
	defer cancel()
	found, err := cluster.RebuiltImage(ctx, endpoint.RebuiltImageParams{Image: image, Nodes: true})
	if err != nil || found.Known == nil {
		return nil, false
	}
	if found.Nodes != nil {
		names = *found.Nodes
	}
	return names, *found.Known
}

// PinRebuilt pins the digest of an image that was rebuilt on the nodes under the same name, without querying
// a registry. If the request fails, the image reference is left unchanged.
func PinRebuilt(ctx context.Context, cluster *client.Client, c *swarm.ContainerSpec) {
	found, err := cluster.RebuiltImage(ctx, endpoint.RebuiltImageParams{Image: c.Image})
	if err == nil && found.Descriptor != nil && found.Descriptor.Digest != "" {
		c.Image += "@" + found.Descriptor.Digest
	}
}
