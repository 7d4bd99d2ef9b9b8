package control

import (
	"fmt"
	"slices"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// A container in the namespaces of another container can use what that container may do: it reaches its networks, and
// reads its files and secrets through /proc. So a service needs the privileges of the members that it is attached to.

// attachedTo returns the other members of a service's group whose privileges the service needs: its direct and indirect
// owners, and the members that it is connected to by shared namespaces.
func attachedTo(v *store.View, s *api.Service) (members []*api.Service) {
	add := func(m *api.Service) bool {
		isNew := m != nil && m.ID != s.ID && !slices.Contains(members, m)
		if isNew {
			members = append(members, m)
		}
		return isNew
	}
	connected, unbroken := []*api.Service{s}, true
	for m := s; add(v.OwnerOf(m)); m = v.OwnerOf(m) {
		unbroken = unbroken && sharesNamespace(v, m)
		if unbroken {
			connected = append(connected, v.OwnerOf(m))
		}
	}
	for i := 0; i < len(connected); i++ {
		for _, sidecar := range v.SidecarsOf(connected[i]) {
			if sharesNamespace(v, sidecar) && add(sidecar) {
				connected = append(connected, sidecar)
			}
		}
	}
	return members
}

// groupPrivileges returns the privileges that a service needs because of the members that it is attached to.
func (c *Control) groupPrivileges(v *store.View, s *api.Service) (out []api.Privilege) {
	for _, m := range attachedTo(v, s) {
		for _, version := range versionsInUse(v, m) {
			for _, p := range c.ownPrivileges(v, version) {
				p.Field = fmt.Sprintf("service %s in its group, which has %s", m.Spec.Name, p.Field)
				out = append(out, p)
			}
		}
	}
	return out
}

// versionsInUse returns a service with each spec that its tasks run, or that an automatic rollback may restore.
// Otherwise a caller could remove a privilege with an update that never succeeds, and attach to the old tasks.
func versionsInUse(v *store.View, s *api.Service) []*api.Service {
	var ids []string
	if s.Rollout().Busy() {
		ids = append(ids, s.PreviousRevision)
	}
	for t := range v.Tasks.By(store.ByService, s.ID) {
		mayRun := !api.Terminal(t.Status.State) || t.Expected()
		if mayRun && t.Revision != s.Revision && !slices.Contains(ids, t.Revision) {
			ids = append(ids, t.Revision)
		}
	}
	versions := []*api.Service{s}
	for _, id := range ids {
		if r, ok := v.Revisions.Get(id); ok {
			version := api.Clone(s)
			version.Spec = r.Spec
			versions = append(versions, version)
		}
	}
	return versions
}

// sharesNamespace reports whether any tasks of a sidecar may run in a namespace of their owner.
func sharesNamespace(v *store.View, s *api.Service) bool {
	shares := func(version *api.Service) bool { return api.SharesOf(version.Spec.Labels).Any() }
	return s.Spec.Labels[api.SidecarOfLabel] != "" && slices.ContainsFunc(versionsInUse(v, s), shares)
}

// CheckSidecarAuthors returns an error if a change attaches a sidecar to a privilege that the sidecar's requester does not
// have. Otherwise a limited role could attach a sidecar first, and wait for an administrator's deployment or rollback.
// s is the changed service, and old is nil if it is new.
func (c *Control) CheckSidecarAuthors(v *store.View, old, s *api.Service) error {
	for _, m := range attachedTo(v, s) {
		before := old
		if old != nil && !slices.Contains(attachedTo(v, old), m) {
			before = nil
		}
		if err := c.checkSidecarAuthor(v, m, before, s); err != nil {
			return err
		}
		if before != nil && sameTasks(&old.Spec, &s.Spec) {
			continue
		}
		if err := c.checkSidecarAuthor(v, s, nil, m); err != nil {
			return err
		}
	}
	return nil
}

// checkSidecarAuthor returns an error if the requester of a sidecar, or the author of its image, does not have a privilege
// of another member. before is that member as the sidecar was attached to it so far, or nil.
func (c *Control) checkSidecarAuthor(v *store.View, sidecar, before, member *api.Service) error {
	if !sharesNamespace(v, sidecar) {
		return nil
	}
	// The services of a copy from a backup have no requester. Both members were already attached in the original stack.
	if sidecar.Requester == nil && v.IsBeingRestored(sidecar) && member.Requester == nil && v.IsBeingRestored(member) {
		return nil
	}
	by, err := c.AsRequester(sidecar)
	if err != nil { // The token was removed, so it has no privileges left.
		unknown := api.Clone(sidecar)
		unknown.Requester = nil
		by, _ = c.AsRequester(unknown)
	}
	if err := by.mayShareWith(v, sidecar, before, member); err != nil {
		return err
	}
	// A rollback or a webhook of an administrator changes the requester, but the code remains that of its author.
	author := c.ImageAuthorOf(&sidecar.Spec, sidecar.Requester)
	if author.IsAdmin() {
		return nil
	}
	by = &Control{core: c.core, rights: grantOfImageAuthor(v, author)}
	return by.mayShareWith(v, sidecar, before, member)
}

// mayShareWith does the check of checkSidecarAuthor with the caller's permissions.
func (c *Control) mayShareWith(v *store.View, sidecar, before, member *api.Service) error {
	if c.rights == nil {
		return nil
	}
	var had []api.Privilege
	if before != nil {
		had = c.ownPrivileges(v, before)
	}
	for _, p := range c.ownPrivileges(v, member) {
		if !slices.Contains(had, p) && c.mayRunWith(v, sidecar, p) != nil {
			return errdefs.ErrPermissionDenied.WithMessage(fmt.Sprintf(
				"sidecar %s would share namespaces with service %s, which has %s, but the sidecar is deployed by %s, "+
					"without this privilege: remove the sidecar, or have an administrator allow it with --allow %s",
				sidecar.Spec.Name, member.Spec.Name, p.Field, c.rights.Who, p))
		}
	}
	return nil
}

// mayRejoinGroup returns an error if an automatic rollback would attach a service to an owner that has since got
// privileges.
func (c *Control) mayRejoinGroup(v *store.View, s *api.Service) error {
	if s.Previous == nil || s.Previous.Labels[api.SidecarOfLabel] == s.Spec.Labels[api.SidecarOfLabel] {
		return nil
	}
	restored := api.Clone(s)
	restored.Spec, restored.Requester = *s.Previous, s.PreviousRequester
	return c.CheckSidecarAuthors(v, s, restored)
}
