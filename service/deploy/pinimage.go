package deploy

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/distribution/reference"
	"github.com/docker/docker/api/types/swarm"
	dockerclient "github.com/docker/docker/client"

	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/lib/registryauth"
	"github.com/shoal-cluster/shoal/service/deploy/planner"
)

// resolveTimeout limits how long to wait for the registry to resolve an image tag. A service can be created
// without the result, and a Docker Engine without internet access takes half a minute to fail.
const resolveTimeout = 10 * time.Second

// PinImage adds the digest that the image's tag has in the registry, so that all nodes run the same image. If the registry
// does not answer, the image stays as it is, and PinImage returns a warning to print once the service exists.
func PinImage(
	ctx context.Context, docker *dockerclient.Client, cluster *client.Client, task *swarm.TaskSpec, auth string,
) (warnings []string) {
	found := resolveImage(ctx, docker, cluster, task.ContainerSpec.Image, auth)
	found.Pin(task)
	return found.Warnings
}

// RepinImage is like PinImage for the update of a service that has the image current. It fails if the registry does not
// resolve the service's current tag again, because the service would keep an image that may not be the newest.
func RepinImage(
	ctx context.Context, docker *dockerclient.Client, cluster *client.Client, task *swarm.TaskSpec, current, auth string,
) (warnings []string, err error) {
	image := task.ContainerSpec.Image
	found := resolveImage(ctx, docker, cluster, image, auth)
	if found.Failure != "" && hasResolved(current, image) {
		if found = resolveAgain(ctx, docker, cluster, found, auth); found.Failure != "" {
			return nil, fmt.Errorf("cannot look up image %s in its registry: %s; the service was not changed, so try again", image, found.Failure)
		}
	}
	if found.Failure != "" && planner.HasDigest(current) && !planner.HasDigest(image) && planner.NamesImage(image, current) {
		task.ContainerSpec.Image = current // The image was rebuilt on the nodes, some of which may have an older one under its tag.
		return []string{fmt.Sprintf("the service keeps its current image: cannot look up image %s in its registry: %s", image, found.Failure)}, nil
	}
	if found.Image != current && !planner.HasDigest(image) && IsSameImage(ctx, cluster, current, found.Image, auth) {
		task.ContainerSpec.Image = current
		return nil, nil
	}
	found.Pin(task)
	return found.Warnings, nil
}

// hasResolved reports whether the image of a service has the digest that a registry has given a tag.
func hasResolved(current, tag string) bool {
	return planner.IsFromRegistry(current) && !planner.HasDigest(tag) && planner.NamesImage(tag, current)
}

// resolveAgain repeats a lookup that has failed, until it succeeds or has failed three more times.
func resolveAgain(ctx context.Context, docker *dockerclient.Client, cluster *client.Client, found planner.Lookup, auth string) planner.Lookup {
	for _, delay := range []time.Duration{time.Second / 2, 2 * time.Second, 4 * time.Second} {
		if found.Failure == "" || found.IsLoginExpired || !notify.Sleep(ctx, delay) {
			break
		}
		found = resolveImage(ctx, docker, cluster, found.Image, auth)
	}
	return found
}

// lookUp asks the registry about an image of the stack. It retries for a tag that a service has resolved before.
func (d *deployment) lookUp(ctx context.Context, image, auth string) planner.Lookup {
	found := resolveImage(ctx, d.docker, d.cluster, image, auth)
	if found.Failure == "" {
		return found
	}
	services, _ := d.servicesWithImages(ctx) // Without the services, the first failure counts.
	for _, s := range services {
		if s.ID == "" && d.ResolveImage != planner.ResolveAlways {
			continue // After "down", the lookup only tells whether the tag has moved.
		}
		if container := s.Spec.TaskTemplate.ContainerSpec; container != nil && hasResolved(container.Image, image) {
			found = resolveAgain(ctx, d.docker, d.cluster, found, auth)
			hasAnswered := found.Failure == "" || found.IsMissing || found.IsOnlyOnNodes || found.IsLoginExpired
			d.hasMetOutage = d.hasMetOutage || !hasAnswered
			return found
		}
	}
	return found
}

// IsSameImage reports whether all nodes run the same image for two digests of a tag. The result is false if the cluster or
// the registry cannot tell.
func IsSameImage(ctx context.Context, cluster *client.Client, current, next, auth string) bool {
	return planner.IsSameImage(current, next, func() bool {
		_, digest, _ := strings.Cut(next, "@")
		answer, err := cluster.CompareImages(ctx, endpoint.CompareImagesParams{Image: current, Digest: digest, RegistryAuth: auth})
		return err == nil && answer.Same
	})
}

// resolveImage asks the registry for the digest and the platforms of an image.
func resolveImage(ctx context.Context, docker *dockerclient.Client, cluster *client.Client, written, auth string) planner.Lookup {
	ctx, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()
	result := planner.Lookup{Image: written}
	named, err := reference.ParseNormalizedNamed(written)
	if err != nil {
		return result // Let the server reject the invalid image name, because the server's error message is better.
	}
	named = reference.TagNameOnly(named)
	image := reference.FamiliarString(named)
	found, err := docker.DistributionInspect(ctx, image, auth)
	if err != nil {
		result.Failure = strings.TrimSpace(strings.TrimPrefix(err.Error(), "Error response from daemon: "))
		result.IsLoginExpired = registryauth.IsExpired(err.Error())
		if result.IsLoginExpired {
			result.Failure = registryauth.ExpiredLogin
		}
		if dockerclient.IsErrConnectionFailed(err) { // The next request will report a connection failure.
			return result
		}
		nodes, known := imageNodes(ctx, cluster, image)
		// Registries also deny access to a repository that does not exist.
		isDenied := errdefs.IsUnauthorized(err) || errdefs.IsPermissionDenied(err)
		result.IsOnlyOnNodes = len(nodes) > 0 && (errdefs.IsNotFound(err) || isDenied)
		result.IsMissing = len(nodes) == 0 && errdefs.IsNotFound(err)
		result.Warnings = unpinnedWarnings(image, result.IsLoginExpired, nodes, known)
		return result
	}
	if _, pinned := named.(reference.Canonical); !pinned {
		if canonical, err := reference.WithDigest(named, found.Descriptor.Digest); err == nil {
			result.Image = reference.FamiliarString(canonical)
		}
	}
	for _, p := range found.Platforms {
		arch := p.Architecture
		// Images report their architecture as "arm", while nodes report the exact ARM version, so the two
		// values would never match.
		if strings.EqualFold(arch, "arm") {
			arch = ""
		}
		result.Platforms = append(result.Platforms, swarm.Platform{Architecture: arch, OS: p.OS})
	}
	return result
}

// unpinnedWarnings returns the warnings for a service that gets an image without a digest. nodesKnown is false if the
// daemon cannot tell which nodes have the image.
func unpinnedWarnings(image string, isLoginExpired bool, nodes []string, nodesKnown bool) []string {
	switch {
	case isLoginExpired:
		return []string{fmt.Sprintf("image %s could not be checked: %s", image, registryauth.ExpiredLogin)}
	case len(nodes) > 0:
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
