// Package rolledback maintains the list of images that a service was rolled back from. Deployments, webhooks and
// automatic image updates do not give these images to the service again.
package rolledback

import (
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// maxImages is how many rolled-back images a service remembers.
const maxImages = 20

// Image returns the image of a spec in the form that the list has: REPOSITORY:TAG@DIGEST. It returns "" for an image
// without a digest, because its name can refer to another image later.
func Image(spec *swarm.ServiceSpec) string {
	container := spec.TaskTemplate.ContainerSpec
	if container == nil {
		return ""
	}
	_, digest, isPinned := strings.Cut(container.Image, "@")
	if !isPinned {
		return ""
	}
	name, tag := api.SplitImage(container.Image)
	if tag != "" {
		name += ":" + tag
	}
	return name + "@" + digest
}

// AfterChange returns a service's list after its spec has changed from old to next. The list never has the image that
// the service runs.
func AfterChange(images []string, old, next *swarm.ServiceSpec, isRollback bool) []string {
	if len(images) == 0 && !isRollback {
		return images
	}
	left, given := Image(old), Image(next)
	// A rollback to a rolled-back image undoes the first rollback, and says nothing about the image that it leaves.
	if i := slices.Index(images, given); i >= 0 {
		return slices.Delete(slices.Clone(images), i, i+1)
	}
	if !isRollback || left == "" || left == given {
		return images
	}
	return append(slices.Clone(images[max(0, len(images)+1-maxImages):]), left)
}
