package serviceapi

import (
	"cmp"
	"fmt"
	"reflect"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/orchestrator"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// checkKeptImage returns an error if deploying a stack file would give new privileges to an image that is not
// the file's image and that a less privileged caller chose. This can happen because clients that do not query
// the registry keep a service's image if api.StackImageLabel is unchanged, and anyone who may update the
// service can write that label.
func checkKeptImage(c *control.Control, v *store.View, s, old *api.Service, ch *change) error {
	isDeployment := old != nil && !ch.Rollback && ch.restored == nil && ch.promotes == "" && !wasRead(&ch.Spec)
	if !isDeployment || !keepsOtherImage(&old.Spec, &s.Spec) {
		return nil
	}
	gained := c.GainedBeyond(v, c.ImageAuthorOf(&old.Spec, old.Requester), old, s)
	if len(gained) == 0 {
		return nil
	}
	return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(
		"service %s would keep image %s, which the stack file does not name, and give it %s: run 'shoal service update --image %s %[1]s' first",
		s.Spec.Name, s.Spec.TaskTemplate.ContainerSpec.Image, gained[0].Field, s.Spec.Labels[api.StackImageLabel]))
}

// setImageAuthor records who chose the image of a changed service. The record is part of the requester, so it also
// returns with the previous spec in an automatic rollback, and is saved in the stack's releases.
func setImageAuthor(c *control.Control, v *store.View, s, old *api.Service, ch *change) {
	if s.Requester == nil {
		return
	}
	s.Requester = api.Clone(s.Requester) // The stored service may share the same Requester.
	s.Requester.ImageAuthor = imageAuthor(c, v, s, old, ch)
}

// imageAuthor returns who counts as having chosen the image that a service has after a change.
func imageAuthor(c *control.Control, v *store.View, s, old *api.Service, ch *change) *api.ImageAuthor {
	if old != nil && imageOrID(&old.Spec) == imageOrID(&s.Spec) {
		return c.ImageAuthorOf(&old.Spec, old.Requester)
	}
	caller, earlier := c.AsImageAuthor(), earlierImageAuthor(c, v, s, old, ch)
	switch {
	case earlier == nil || earlier.IsAdmin(): // A limited caller who picks one of an administrator's images has still made the choice.
		return caller
	case caller.IsAdmin() || caller.ID != "" && caller.ID == earlier.ID || reflect.DeepEqual(caller, earlier):
		return earlier
	}
	// Two limited callers have had a part in the choice, so the privileges of neither one count.
	return control.UnprivilegedImageAuthor(orchestrator.StackOf(v, s.Spec.Labels))
}

// earlierImageAuthor returns who chose an image that a change only brings back, promotes or refreshes. It returns nil if
// the request itself names the image, or if a release does not say who chose it.
func earlierImageAuthor(c *control.Control, v *store.View, s, old *api.Service, ch *change) *api.ImageAuthor {
	switch {
	case ch.restored != nil:
		if ch.restored.Requester != nil {
			return c.ImageAuthorOf(&s.Spec, ch.restored.Requester)
		}
	case ch.Rollback && ch.To == "":
		return c.ImageAuthorOf(&s.Spec, old.PreviousRequester)
	case ch.Rollback:
		if r, err := findRevision(v, old, ch.To); err == nil {
			return c.ImageAuthorOf(&s.Spec, &api.Requester{Scope: r.Scope, ImageAuthor: r.ImageAuthor})
		}
	case ch.promotes != "":
		if canary, err := control.FindService(c.Sees(v), ch.promotes); err == nil {
			return c.ImageAuthorOf(&s.Spec, canary.Requester)
		}
	case ch.followed != nil || old != nil && keepsImage(&old.Spec, &s.Spec):
		return c.ImageAuthorOf(&old.Spec, old.Requester)
	}
	return nil
}

// keepsImage reports whether a spec has the image of an earlier spec. A policy, or a deployment that finds a rebuilt
// image on the nodes, may have added a digest.
func keepsImage(old, next *swarm.ServiceSpec) bool {
	was, is := imageOrID(old), imageOrID(next)
	return was == is || was == specs.ImageName(withoutDigest(is))
}

// keepsOtherImage reports whether a spec keeps the service's current image although its stack file names a
// different image.
func keepsOtherImage(old, next *swarm.ServiceSpec) bool {
	named := specs.ImageName(withoutDigest(next.Labels[api.StackImageLabel]))
	image := next.TaskTemplate.ContainerSpec.Image
	if named == "" || !keepsImage(old, next) {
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

// imageOrID returns the name of a spec's image, or its ID if the spec refers to the image by ID.
func imageOrID(spec *swarm.ServiceSpec) string {
	if spec.TaskTemplate.ContainerSpec == nil {
		return ""
	}
	return cmp.Or(specs.ImageOf(spec), spec.TaskTemplate.ContainerSpec.Image)
}

func withoutDigest(image string) string {
	name, _, _ := strings.Cut(image, "@")
	return name
}
