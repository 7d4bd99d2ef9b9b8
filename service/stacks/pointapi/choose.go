package pointapi

import (
	"path"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/orchestrator"
	"github.com/shoal-cluster/shoal/service/records/releases"
	"github.com/shoal-cluster/shoal/service/volumes"
)

// choice is the data that a new point gets.
type choice struct {
	volumes volumes.Group
	leftOut []string
	gaps    []gap
}

func (c *choice) leaveOut(what string) {
	if !slices.Contains(c.leftOut, what) {
		c.leftOut = append(c.leftOut, what)
	}
}

func nameOf(u *volumes.Use) string {
	if u.IsHostPath() {
		return "host path " + u.HostPath
	}
	return "volume " + u.Name
}

// chooseForStack returns the data that a stack's services write or that a deployment is about to replace, if a rollback
// can replace that data without harming anything else.
func chooseForStack(s *volumes.Survey, stack string, r api.PointRequest) (c choice) {
	data := presentData(s, stack)
	if r.Needs != nil {
		data.later = r.Needs
	}
	isOwn := func(svc *api.Service) bool { return svc.Spec.Labels[api.StackLabel] == stack }
	down := releases.DownServices(s.View(), stack)
	for _, u := range s.Volumes {
		isReplaced := r.Purpose == api.PointForUndo && u.Operation != nil && u.Operation.Restoration == r.Deployment
		isWritten := isReplaced || slices.ContainsFunc(u.Writers, isOwn) || data.saved[u.Name].Need != api.NeedUnwritten
		switch {
		case !isWritten && !isOfIdleReplica(s, u, stack, down):
		case data.isExcluded(u.Name):
			if !u.IsHostPath() || u.Settings().NoPoints {
				c.leaveOut(nameOf(u) + " (it is marked as needing no point)")
			}
		case !isWritten && u.Created && !s.Nodes.Up(u.Home): // No task waits for this node, so the point must not either.
			c.leaveOut(nameOf(u) + " (its node is not available)")
		case whyNotOwn(s, u, stack) != "":
			c.leaveOut(nameOf(u) + " (" + whyNotOwn(s, u, stack) + ")")
		// An empty host path has to become empty again. The leader also learns of its first files only after a while.
		case u.Created || u.IsHostPath() && u.Home != "" && !u.Awaited:
			c.volumes = append(c.volumes, u)
		}
	}
	c.gaps = data.gaps(c.volumes.Names())
	for _, g := range c.gaps {
		c.leaveOut(g.String())
	}
	slices.Sort(c.leftOut)
	return c
}

// whyNotOwn returns the reason why a rollback of a stack must not replace some data, or "".
func whyNotOwn(s *volumes.Survey, u *volumes.Use, stack string) string {
	writesElsewhere := func(svc *api.Service) bool {
		_, isElsewhere := u.Elsewhere[svc.Spec.Name]
		return isElsewhere || orchestrator.NeedsSeveralNodes(&svc.Spec)
	}
	switch {
	case u.State == api.VolumeShared:
		return "it has no home node"
	case isSharedWithOthers(s, u, stack):
		return "another stack uses it"
	case !u.IsHostPath():
		return ""
	case api.IsHostDirectory(u.HostPath):
		return "it belongs to the host"
	case isOnOldNode(s.View(), u):
		return "its node runs an older version of shoal"
	case slices.ContainsFunc(u.Writers, writesElsewhere):
		return "it is written on several nodes"
	case hasOtherWriter(s.View(), u, stack):
		return "another service writes it"
	}
	return ""
}

// hasOtherWriter reports whether a service outside a stack writes to a host path on its home node. Not all host paths
// have records, so this looks at the tasks.
func hasOtherWriter(v *store.View, u *volumes.Use, stack string) bool {
	overlaps := func(hostPath string) bool {
		return api.MayHoldData(hostPath) && api.PathsOverlap(path.Clean(hostPath), u.HostPath)
	}
	isBound := func(m api.VolumeMount) bool { return !m.ReadOnly && overlaps(m.HostPath) }
	for svc := range v.Services.All() {
		if svc.Spec.Labels[api.StackLabel] == stack {
			continue
		}
		if !slices.ContainsFunc(api.WrittenBinds(&svc.Spec), overlaps) && !slices.ContainsFunc(api.VolumeMounts(svc.ID, &svc.Spec, 1), isBound) {
			continue
		}
		for t := range v.Tasks.By(store.ByService, svc.ID) {
			if t.NodeID == u.Home && u.Home != "" {
				return true
			}
		}
	}
	return false
}

// isOfIdleReplica reports whether a volume belongs to one of a stack's replicas that has no task.
func isOfIdleReplica(s *volumes.Survey, u *volumes.Use, stack string, down []releases.Service) bool {
	for svc := range s.View().Services.By(store.ByStack, stack) {
		if u.BelongsToIdleReplica(svc.ID, &svc.Spec) {
			return true
		}
	}
	return slices.ContainsFunc(down, func(svc releases.Service) bool { return u.BelongsToIdleReplica("", &svc.Spec) })
}

// isSharedWithOthers reports whether replacing some data would undo what another stack has written.
func isSharedWithOthers(s *volumes.Survey, u *volumes.Use, stack string) bool {
	isForeign := func(svc *api.Service) bool { return svc.Spec.Labels[api.StackLabel] != stack }
	if owner := u.Labels[api.StackLabel]; owner != "" && owner != stack || slices.ContainsFunc(u.Writers, isForeign) {
		return true
	}
	// Each stack has its own record of a host path. Its readers would keep the directory that is renamed.
	return u.IsHostPath() && slices.ContainsFunc(s.Volumes, func(o *volumes.Use) bool {
		if !o.IsHostPath() || o.Home != u.Home {
			return false
		}
		isInside := api.PathContains(u.HostPath, o.HostPath) && slices.ContainsFunc(o.Users, isForeign)
		return isInside || api.PathContains(o.HostPath, u.HostPath) && slices.ContainsFunc(o.Writers, isForeign)
	})
}

// chooseForPreview returns those of the named volumes that a stack mounts, and that have data.
func chooseForPreview(s *volumes.Survey, stack string, names []string) (c choice) {
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		switch u := s.Volume(name); {
		case u == nil && api.IsProjectFilesName(name): // No container has written to the files.
		case u == nil || !isVolumeOf(u, stack) && !isOfIdleReplica(s, u, stack, nil) || u.State == api.VolumeShared:
			c.leaveOut("volume " + name + " (it has no home node)")
		case u.Created:
			c.volumes = append(c.volumes, u)
		}
	}
	return c
}

// isVolumeOf reports whether a stack mounts some data as a volume. A host path counts only if a named volume is bound to
// it, because a service is also a user of the paths above its bind mounts.
func isVolumeOf(u *volumes.Use, stack string) bool {
	return slices.ContainsFunc(u.Users, func(svc *api.Service) bool {
		isBound := slices.ContainsFunc(api.VolumeMounts(svc.ID, &svc.Spec, 1), func(m api.VolumeMount) bool {
			return m.Name == u.Name && path.Clean(m.HostPath) == u.HostPath
		})
		return svc.Spec.Labels[api.StackLabel] == stack && (!u.IsHostPath() || isBound)
	})
}

// isOnOldNode reports whether the home node of a host path cannot make points of host paths.
func isOnOldNode(v *store.View, u *volumes.Use) bool {
	n, isKnown := v.Nodes.Get(u.Home)
	return isKnown && !n.Supports(api.Version07)
}
