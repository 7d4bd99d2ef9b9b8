package pointapi

import (
	"path"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/records/releases"
	"github.com/shoal-cluster/shoal/service/volumes"
)

// choice is the data that a new point gets.
type choice struct {
	volumes volumes.Group
	leftOut []string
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

// chooseForStack returns the data that a stack's services write, and that a rollback can replace without harming
// anything else. Programs on the host may use a host path, too, so only a point that the user has demanded has them.
func chooseForStack(s *volumes.Survey, stack string, policy api.PointPolicy) (c choice) {
	isOwn := func(svc *api.Service) bool { return svc.Spec.Labels[api.StackLabel] == stack }
	down := releases.DownServices(s.View(), stack)
	writtenBeforeDown := releases.WrittenData(down)
	for _, u := range s.Volumes {
		isWritten := slices.ContainsFunc(u.Writers, isOwn) || writtenBeforeDown[u.Name]
		switch {
		case !isWritten && !isOfIdleReplica(s, u, stack, down):
		case !isWritten && u.Created && !s.Nodes.Up(u.Home): // No task waits for this node, so the point must not either.
			c.leaveOut(nameOf(u) + " (its node is not available)")
		case u.State == api.VolumeShared:
			if !u.IsHostPath() || api.MayHoldData(u.HostPath) {
				c.leaveOut(nameOf(u) + " (it has no home node)")
			}
		case !u.Created:
		case u.Settings().NoPoints:
			c.leaveOut(nameOf(u) + " (" + api.RestorePointsLabel + "=never)")
		case isSharedWithOthers(s, u, stack):
			c.leaveOut(nameOf(u) + " (another stack uses it)")
		case u.IsHostPath() && policy != api.PointsAlways:
			c.leaveOut(nameOf(u) + " (only with " + api.RestorePointsLabel + "=always)")
		default:
			c.volumes = append(c.volumes, u)
		}
	}
	for svc := range s.View().Services.By(store.ByStack, stack) {
		for _, m := range api.VolumeMounts(svc.ID, &svc.Spec, 1) {
			if !m.ReadOnly && !m.PerSlot && s.Volume(m.Name) == nil {
				c.leaveOut("volume " + m.Name + " (it has no home node)")
			}
		}
	}
	slices.Sort(c.leftOut)
	return c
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

// chooseForUndo returns the data that restoring a point replaces.
func chooseForUndo(s *volumes.Survey, restored *api.RestorePoint) (c choice) {
	for _, part := range restored.Volumes {
		if u := s.Volume(part.Name); u != nil && u.Created {
			c.volumes = append(c.volumes, u)
		}
	}
	c.leftOut = restored.LeftOut
	return c
}
