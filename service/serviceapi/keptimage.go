package serviceapi

import (
	"fmt"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/api"
	"shoal/service/control"
	"shoal/service/specs"
)

// checkKeptImage returns an error if deploying a stack file would give new privileges to an image that is not
// the file's image and that a less privileged caller chose. This can happen because clients that do not query
// the registry keep a service's image if api.StackImageLabel is unchanged, and anyone who may update the
// service can write that label.
func checkKeptImage(c *control.Control, s, old *api.Service, ch *change) error {
	isDeployment := old != nil && !ch.Rollback && ch.restored == nil && ch.promotes == "" && !wasRead(&ch.Spec)
	if !isDeployment || !keepsOtherImage(&old.Spec, &s.Spec) {
		return nil
	}
	author, err := c.AsRequester(old)
	if err != nil {
		author = c // The author's rights are no longer known, but privileges on the host are the same for every caller.
	}
	gained := author.GainedPrivileges(c.View(), old, s)
	if len(gained) == 0 || authorMayRun(c, old, s) {
		return nil
	}
	return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(
		"service %s would keep image %s, which the stack file does not name, and give it %s: run 'shoal service update --image %s %[1]s' first",
		s.Spec.Name, s.Spec.TaskTemplate.ContainerSpec.Image, gained[0].Field, s.Spec.Labels[api.StackImageLabel]))
}

// authorMayRun reports whether the author of a service's current spec would be allowed to give the service
// everything that the next spec has.
func authorMayRun(c *control.Control, old, next *api.Service) bool {
	requester, err := c.AsRequester(old)
	if err != nil {
		return false
	}
	// If an administrator has since changed another field, the administrator is now the requester, but the
	// original author's scope still applies.
	hasOtherAuthor := old.Scope() != nil && requester.Grant().Scope(old.Scope().Stack) == nil
	return !hasOtherAuthor && requester.MayReach(c.View(), next) == nil
}

// keepsOtherImage reports whether a spec keeps the service's current image although its stack file names a
// different image.
func keepsOtherImage(old, next *swarm.ServiceSpec) bool {
	named := specs.ImageName(withoutDigest(next.Labels[api.StackImageLabel]))
	image := next.TaskTemplate.ContainerSpec.Image
	if named == "" || image != old.TaskTemplate.ContainerSpec.Image {
		return false
	}
	kept := specs.ImageName(withoutDigest(image))
	if next.Labels[api.FollowLabel] != "" { // Automatic image updates change the tag, so compare only the repository.
		named, _ = api.SplitImage(named)
		kept, _ = api.SplitImage(kept)
		return kept != named
	}
	_, digest, isPinned := strings.Cut(next.Labels[api.StackImageLabel], "@")
	return kept != named || isPinned && !strings.HasSuffix(image, "@"+digest)
}

func withoutDigest(image string) string {
	name, _, _ := strings.Cut(image, "@")
	return name
}
