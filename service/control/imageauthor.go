package control

import (
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/orchestrator"
)

// AsImageAuthor returns the caller in the form that is stored with an image that the caller has chosen.
func (c *Control) AsImageAuthor() *api.ImageAuthor {
	if c.rights.Everything() {
		return &api.ImageAuthor{}
	}
	author := &api.ImageAuthor{Roles: c.rights.Bindings()}
	if c.caller.Means != access.Login {
		author.ID = c.caller.ID
	}
	return author
}

// UnprivilegedImageAuthor returns an author who may deploy, but has no privileges. The author is limited to the stack,
// unless that is "".
func UnprivilegedImageAuthor(stack string) *api.ImageAuthor {
	role := api.RoleBinding{Role: access.Deploy}
	if stack != "" {
		role.Stacks = []string{stack}
	}
	return &api.ImageAuthor{Roles: []api.RoleBinding{role}}
}

// ImageAuthorOf returns who chose the image of a spec with the given requester, which may be nil. If that is not
// recorded, it assumes the requester.
func (c *Control) ImageAuthorOf(spec *swarm.ServiceSpec, requester *api.Requester) *api.ImageAuthor {
	if requester != nil && requester.ImageAuthor != nil {
		return requester.ImageAuthor
	}
	s := &api.Service{Spec: *spec, Requester: requester}
	by, err := c.AsRequester(s)
	switch scope := s.Scope(); {
	case scope != nil && (err != nil || by.rights.Scope(scope.Stack) == nil):
		// A caller who was limited to stacks wrote the spec, and has since lost access or is not the last requester.
		return UnprivilegedImageAuthor(scope.Stack)
	case err != nil:
		return UnprivilegedImageAuthor("")
	}
	return by.AsImageAuthor()
}

// GainedBeyond returns the privileges that a change adds to a service, and that the author of its image may not give.
// They include the use of objects outside the author's stacks.
func (c *Control) GainedBeyond(v *store.View, author *api.ImageAuthor, old, next *api.Service) []api.Privilege {
	if author.IsAdmin() {
		return nil
	}
	by := &Control{core: c.core, rights: grantOfImageAuthor(v, author)}
	had, rights := by.requiredPrivileges(v, old), by.rights.For(access.Services, orchestrator.StackOf(v, next.Spec.Labels))
	return slices.DeleteFunc(by.requiredPrivileges(v, next), func(p api.Privilege) bool {
		return slices.Contains(had, p) || rights.LogOnly || rights.Allows(p)
	})
}

// grantOfImageAuthor returns the permissions of a limited caller who chose an image. A role that was removed allows nothing.
func grantOfImageAuthor(v *store.View, author *api.ImageAuthor) *access.Grant {
	roles := author.Roles
	if t, ok := v.Tokens.Get(author.ID); ok {
		roles = []api.RoleBinding{{Role: t.Role, Stacks: t.Stacks, Allow: t.Allow}}
	}
	var grants []*access.Grant
	for _, r := range roles {
		if g, err := grantOfRole(v, &api.Token{Role: r.Role, Stacks: r.Stacks, Allow: r.Allow}); err == nil {
			grants = append(grants, g)
		}
	}
	return withPreviews(v, access.Any("the author of the image", grants))
}
