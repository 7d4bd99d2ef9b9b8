package volumes

import (
	"maps"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/orchestrator"
	"github.com/shoal-cluster/shoal/service/rules/writers"
)

// The same path on two nodes is two directories, and a project may want that: a primary and a standby database with
// constraints for different nodes, for example. api.Volume.Elsewhere lists the services that do not use the home node's.

// tasksOf returns a copy of u that has only the tasks of some services.
func (u *Use) tasksOf(services ...*api.Service) *Use {
	part := *u
	part.Tasks = slices.DeleteFunc(slices.Clone(u.Tasks), func(t *api.Task) bool {
		return !slices.ContainsFunc(services, func(svc *api.Service) bool { return svc.ID == t.ServiceID })
	})
	return &part
}

// writersOrUsers returns the services whose constraints decide where a host path has to be.
func (u *Use) writersOrUsers() []*api.Service {
	if len(u.Writers) > 0 {
		return u.Writers
	}
	return u.Users
}

// keepRunningTasks lets the services that already use a host path on other nodes stay with the files that they have there.
func (l *Locator) keepRunningTasks(u *Use, facts map[string]api.VolumeFacts) {
	home := facts[u.Home]
	for _, svc := range u.Users {
		at, _ := u.tasksOf(svc).nodesOfTasks()
		switch {
		case len(at) == 0 || len(at) == 1 && at[0] == u.Home:
		case len(at) > 1 && slices.Contains(u.Writers, svc), l.hasVolume(svc):
			u.setElsewhere(svc, "")
		case !slices.Contains(u.Writers, svc):
		case home.HasData && u.findsContent(facts[at[0]], home.Digest):
			u.setElsewhere(svc, "") // The service has no files of its own to stay with.
		default:
			u.setElsewhere(svc, at[0])
		}
	}
	l.updateElsewhere(u)
}

// hasVolume reports whether a service follows a named volume with a home node.
func (l *Locator) hasVolume(svc *api.Service) bool {
	return slices.ContainsFunc(writers.DeclaringMounts(svc), func(m api.VolumeMount) bool {
		return m.Type == api.DataVolume && l.byName[m.Name] != nil
	})
}

// updateElsewhere lists the services whose constraints keep them from joining the other users of a host path.
func (l *Locator) updateElsewhere(u *Use) {
	if u.Home == "" || !l.nodes.allowsAny(u.Users, u.Home) {
		return
	}
	for _, svc := range u.Users {
		nodeID, isListed := u.Elsewhere[svc.Spec.Name]
		if next, ok := l.view.Services.One(store.ByName, svc.Spec.Labels[api.ReplacedByLabel]); ok && isListed {
			u.setElsewhere(next, nodeID)
		}
		if isListed && nodeID == "" && l.hasJoined(u, svc) {
			u.Edit().Elsewhere = maps.Clone(u.Elsewhere)
			delete(u.Elsewhere, svc.Spec.Name)
		}
		if !isListed && l.isReadBesideOtherData(u, svc) {
			u.setElsewhere(svc, "")
		}
		if isListed || l.nodes.allows(svc, u.Home) || orchestrator.NeedsSeveralNodes(&svc.Spec) {
			continue
		}
		if !slices.Contains(u.Writers, svc) || !l.needsFilesAtHome(u, svc) {
			u.setElsewhere(svc, "")
		}
	}
}

// hasJoined reports whether a service now runs only on the home node of a host path, and may stay there.
func (l *Locator) hasJoined(u *Use, svc *api.Service) bool {
	tasks := u.tasksOf(svc).Tasks
	isAway := func(t *api.Task) bool { return !ended(t) && t.NodeID != u.Home }
	return slices.ContainsFunc(tasks, placed) && !slices.ContainsFunc(tasks, isAway) && l.nodes.CouldJoin(u, svc.Spec.Name)
}

// needsFilesAtHome reports whether a writer whose constraints exclude the home node has to wait for the files there. That
// holds if it has run there, or if only readers are left there, which could follow it.
func (l *Locator) needsFilesAtHome(u *Use, svc *api.Service) bool {
	if slices.ContainsFunc(u.tasksOf(svc).Tasks, func(t *api.Task) bool { return t.NodeID == u.Home }) {
		return true
	}
	suitsAll := func(nodeID string) bool {
		return !slices.ContainsFunc(u.Users, func(user *api.Service) bool { return !l.nodes.allows(user, nodeID) })
	}
	return u.Content.HadFiles && !l.nodes.allowsAny(u.Writers, u.Home) && slices.ContainsFunc(l.nodes.allowedNodes(u), suitsAll)
}

// isReadBesideOtherData reports whether a service has read a host path on another node since before the path had a home,
// and cannot leave that node because it writes other data there.
func (l *Locator) isReadBesideOtherData(u *Use, svc *api.Service) bool {
	isAway := func(t *api.Task) bool {
		followed := slices.ContainsFunc(t.Data().HostPaths, func(h api.TaskHostPath) bool { return h.Name == u.Name })
		return t.ServiceID == svc.ID && placed(t) && t.NodeID != u.Home && !followed
	}
	if slices.Contains(u.Writers, svc) || !slices.ContainsFunc(u.Tasks, isAway) {
		return false
	}
	return slices.ContainsFunc(api.DataMounts(svc, &svc.Spec, 1), func(m api.VolumeMount) bool {
		other := l.byName[m.Name]
		if other == nil || m.ReadOnly || !m.RunsOnHomeNode() || m.HoldsLogs(other.Volume) {
			return false
		}
		return other.Home != "" && other.Home != u.Home || other.Elsewhere[svc.Spec.Name] != ""
	})
}

func (u *Use) setElsewhere(svc *api.Service, nodeID string) {
	next := map[string]string{}
	maps.Copy(next, u.Elsewhere)
	next[svc.Spec.Name] = nodeID
	u.Edit().Elsewhere = next
}

// adoptHostPath gives a record the type of a host path. That is needed for a volume that a user has bound to a directory
// outside the Compose file, and for a stored record without a type.
func (u *Use) adoptHostPath(svc *api.Service, m api.VolumeMount) {
	if u.IsHostPath() || u.HostPath == "" || u.State != api.VolumeShared && m.Type != api.DataHostPath {
		return
	}
	if m.ReadOnly || !api.MayHoldData(u.HostPath) || !api.KeepsHostPaths(&svc.Spec) {
		return
	}
	v := u.Edit()
	v.Type, v.State, v.Lost = api.DataHostPath, api.VolumeLocating, ""
}

// CouldJoin reports whether the named service uses a host path, and its constraints accept the path's home node.
func (nv NodeView) CouldJoin(u *Use, name string) bool {
	return slices.ContainsFunc(u.Users, func(svc *api.Service) bool {
		return svc.Spec.Name == name && nv.allows(svc, u.Home) && !orchestrator.NeedsSeveralNodes(&svc.Spec)
	})
}
