package serviceapi

import (
	"fmt"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"shoal/internal/api"
	"shoal/internal/control"
	"shoal/service"
	"shoal/service/specs"
)

// checkKeptImage returns an error if the deployment of a stack file would give new privileges to an image that a caller
// with fewer rights chose, and that is not the file's. Clients keep a service's image if api.StackImageLabel is
// unchanged and they do not ask the registry, and whoever may update the service can write that label.
func checkKeptImage(c *control.Control, s, old *api.Service, ch *change) error {
	isDeployment := old != nil && !ch.Rollback && ch.restored == nil && ch.promotes == "" && !wasRead(&ch.Spec)
	if !isDeployment || !keepsOtherImage(&old.Spec, &s.Spec) {
		return nil
	}
	had := privilegesOf(old.Spec)
	gained := slices.DeleteFunc(privilegesOf(s.Spec), func(p api.Privilege) bool { return slices.Contains(had, p) })
	if len(gained) == 0 || authorMayRun(c, old, s) {
		return nil
	}
	return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(
		"service %s would keep image %s, which the stack file does not name, and give it %s: run 'shoal service update --image %s %[1]s' first",
		s.Spec.Name, s.Spec.TaskTemplate.ContainerSpec.Image, gained[0].Field, s.Spec.Labels[api.StackImageLabel]))
}

// authorMayRun reports whether the author of a service's present spec could give the service all that the next one has.
func authorMayRun(c *control.Control, old, next *api.Service) bool {
	requester, err := c.AsRequester(old)
	if err != nil {
		return false
	}
	// An administrator who has changed another field is the requester now, but the author's scope has stayed.
	hasOtherAuthor := old.Scope() != nil && requester.Grant().Scope(old.Scope().Stack) == nil
	return !hasOtherAuthor && requester.MayReach(c.View(), next) == nil
}

// keepsOtherImage reports whether a spec keeps the service's image although its stack file names another one.
func keepsOtherImage(old, next *swarm.ServiceSpec) bool {
	named := specs.ImageName(withoutDigest(next.Labels[api.StackImageLabel]))
	image := next.TaskTemplate.ContainerSpec.Image
	if named == "" || image != old.TaskTemplate.ContainerSpec.Image {
		return false
	}
	kept := specs.ImageName(withoutDigest(image))
	if next.Labels[api.FollowLabel] != "" { // automatic image updates change the tag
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

func privilegesOf(spec swarm.ServiceSpec) []api.Privilege {
	spec = service.WithCronjobCapabilities(spec)
	return api.PrivilegesOf(&spec)
}
