package volumes

import (
	"cmp"
	"maps"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Services do not follow a host path with logs. The path's record follows the services instead, so that lists and backups
// show the files that are being written.

// recordLogs stores whether all writers of a host path use it for logs. A path without writers keeps its last value.
func (u *Use) recordLogs() {
	writesData := func(svc *api.Service) bool {
		return slices.ContainsFunc(api.DataMounts(svc, &svc.Spec, 1), func(m api.VolumeMount) bool {
			return m.Name == u.Name && !m.ReadOnly && !m.HoldsLogs(u.Volume)
		})
	}
	writesLogs := func(svc *api.Service) bool {
		return slices.ContainsFunc(api.DataMounts(svc, &svc.Spec, 1), func(m api.VolumeMount) bool {
			return m.Name == u.Name && !m.ReadOnly && m.HoldsLogs(u.Volume)
		})
	}
	isLogs := !slices.ContainsFunc(u.Writers, writesData) && (u.Logs || slices.ContainsFunc(u.Writers, writesLogs))
	if isLogs == u.Logs {
		return
	}
	v := u.Edit()
	v.Logs = isLogs
	v.Elsewhere = nil
	v.Left = api.LeftPath{}
	v.Content.Digest = ""
}

// followLogWriters gives a host path with logs another home node when its writers run only on other nodes.
func (p *planner) followLogWriters(u *Use) {
	writing := slices.DeleteFunc(u.tasksOf(u.Writers...).Tasks, func(t *api.Task) bool {
		return !placed(t) || t.OneOff != nil || !p.Nodes.Up(t.NodeID)
	})
	isAtHome := func(t *api.Task) bool { return t.NodeID == u.Home }
	if len(writing) > 0 && u.Operation == nil && !slices.ContainsFunc(writing, isAtHome) {
		first := slices.MinFunc(writing, func(a, b *api.Task) int { return cmp.Compare(a.Slot, b.Slot) })
		if first.Status.State == running { // Until then, the task on the home node may resume.
			p.Locator.setHostHome(u, first.NodeID, false)
		}
	}
	// Backups name these services.
	elsewhere := map[string]string{}
	for _, svc := range u.Users {
		if slices.ContainsFunc(u.Tasks, func(t *api.Task) bool { return t.ServiceID == svc.ID && placed(t) && !isAtHome(t) }) {
			elsewhere[svc.Spec.Name] = ""
		}
	}
	if !maps.Equal(elsewhere, u.Elsewhere) {
		u.Edit().Elsewhere = elsewhere
	}
}

// saveWith puts a host path with logs into the backups of other data.
func (u *Use) saveWith(other *Use) {
	if other != u {
		u.savedWith, other.savedWith = appendNew(u.savedWith, other), appendNew(other.savedWith, u)
	}
}
