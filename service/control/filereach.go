package control

import (
	"slices"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// Project files are often scripts or configuration. So code that can write to them can use the privileges of every task
// that mounts them. This file finds those tasks, and fileauthors.go decides.

// fileUser is one version of a service that has access to project files.
type fileUser struct {
	*api.Service
	mounts []api.VolumeMount
}

func (u fileUser) reads(name string) bool {
	return slices.ContainsFunc(u.mounts, func(m api.VolumeMount) bool { return m.Name == name })
}

func (u fileUser) writable() []api.VolumeMount {
	return slices.DeleteFunc(slices.Clone(u.mounts), func(m api.VolumeMount) bool { return m.ReadOnly })
}

// asFileUser returns a service with its own project files, and with those of the members that it is attached to.
func asFileUser(v *store.View, s *api.Service) fileUser {
	u := fileUser{Service: s, mounts: api.ProjectFileMounts(&s.Spec)}
	for _, member := range attachedTo(v, s) {
		for _, version := range versionsInUse(v, member) {
			u.mounts = append(u.mounts, api.ProjectFileMounts(&version.Spec)...)
		}
	}
	return u
}

// fileUsers returns the versions of services that use a stack's project files, including removed services whose tasks
// have not stopped yet.
func fileUsers(v *store.View, stack string) (users []fileUser) {
	inStack := map[string]bool{}
	for s := range v.Services.By(store.ByStack, stack) {
		inStack[s.ID] = true
		for _, version := range versionsInUse(v, s) {
			users = append(users, asFileUser(v, version))
		}
	}
	for r := range v.Revisions.All() {
		if r.Spec.Labels[api.StackLabel] == stack && !inStack[r.ServiceID] && mayRun(v, r) {
			s := &api.Service{Meta: api.Meta{ID: r.ServiceID}, Spec: r.Spec}
			users = append(users, fileUser{Service: s, mounts: api.ProjectFileMounts(&r.Spec)})
		}
	}
	return slices.DeleteFunc(users, func(u fileUser) bool { return len(u.mounts) == 0 })
}

// mayRun reports whether a revision has a task that has not exited, or can get one.
func mayRun(v *store.View, r *api.Revision) bool {
	for t := range v.Tasks.By(store.ByService, r.ServiceID) {
		if t.Revision == r.ID && t.NodeID != "" && !api.Terminal(t.Status.State) {
			return true
		}
	}
	s, exists := v.Services.Get(r.ServiceID)
	return exists && s.Revision == r.ID
}

// reachedBy returns the users that read the named project files, or read files that such users can write.
func reachedBy(users []fileUser, name string) (reached []fileUser) {
	names, isReached := []string{name}, map[*api.Service]bool{}
	for i := 0; i < len(names); i++ {
		for _, u := range users {
			if isReached[u.Service] || !u.reads(names[i]) {
				continue
			}
			isReached[u.Service] = true
			reached = append(reached, u)
			for _, m := range u.writable() {
				names = append(names, m.Name)
			}
		}
	}
	return reached
}

// exposure is a privilege of a service that the author of a file does not have.
type exposure struct {
	serviceID, service string
	privilege          api.Privilege
}

// exposures returns the privileges of some users that an author may not give to a service. The objects of the stack
// itself never count, because all its services may use them.
func (c *Control) exposures(v *store.View, stack string, author api.ImageAuthor, users []fileUser) (found []exposure) {
	by := &Control{core: c.core, rights: grantOfImageAuthor(v, &author)}
	deployer := &Control{core: c.core, rights: grantOfImageAuthor(v, UnprivilegedImageAuthor(stack))}
	rights := by.rights.For(access.Services, stack)
	for _, u := range users {
		beyondStack := deployer.requiredPrivileges(v, u.Service)
		for _, p := range by.requiredPrivileges(v, u.Service) {
			if slices.Contains(beyondStack, p) && !rights.Allows(p) && !rights.LogOnly {
				found = append(found, exposure{serviceID: u.ID, service: u.Spec.Name, privilege: p})
			}
		}
	}
	return found
}
