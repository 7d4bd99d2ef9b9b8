package orchestrator

import (
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/rules/scheduler"
)

// RequestsHomes reports whether a service may have data that needs a home node, and is not stored together with the service.
func RequestsHomes(s *api.Service) bool { return api.KeepsHostPaths(&s.Spec) || hasSlotVolumes(s) }

// RequestsHome reports whether the data of a mount gets a home node although it is not stored yet.
func RequestsHome(v *store.View, s *api.Service, m api.VolumeMount) bool {
	switch {
	case m.Type == api.DataHostPath:
		// A canary and a sidecar may have one replica, although the service that they belong to has or scales to several.
		runsAlone := s.Spec.Labels[api.CanaryOfLabel] == "" && api.RunsOneReplica(&v.MainOf(s).Spec)
		isWanted := api.HasProjectHostPaths(&s.Spec) || runsAlone && v.Cluster() != nil && v.Cluster().AssignsVolumeHomes()
		return isWanted && m.NeedsHome && !NeedsSeveralNodes(&s.Spec)
	case m.Type == api.DataProjectFiles:
		return FilesNeedHome(v, m)
	case !m.PerSlot || !m.RunsOnHomeNode():
		return false
	}
	settings, _ := api.ReadVolumeSettings(m.Labels)
	return settings.Home || v.Cluster() != nil && v.Cluster().AssignsVolumeHomes()
}

// NeedsSeveralNodes reports whether a service's spec says that its replicas must not all run on one node. Like a global
// service, such a service uses the host paths of each node.
func NeedsSeveralNodes(spec *swarm.ServiceSpec) bool {
	return !RunsOneTask(spec) && scheduler.SeparatesReplicas(spec)
}

// ConstraintsOf returns the placement constraints of a stored spec.
func ConstraintsOf(spec *swarm.ServiceSpec) []scheduler.Constraint {
	if spec.TaskTemplate.Placement == nil {
		return nil
	}
	constraints, _ := scheduler.ParseConstraints(spec.TaskTemplate.Placement.Constraints) // They were validated.
	return constraints
}

// addHostPath makes a service's tasks run with a host path. It must be called after the service's volumes were added.
func (p *pin) addHostPath(v *store.View, s *api.Service, m api.VolumeMount, vol *api.Volume, slot int) {
	if op := vol.Operation; vol.Awaited || op != nil && op.Phase != api.PhaseCopying {
		p.add(v, vol) // The files are being restored, so even a service that does not follow the path has to wait.
		return
	}
	if m.HoldsLogs(vol) {
		p.addLogPath(s, m, vol, slot)
		return
	}
	nodeID, isElsewhere := vol.Elsewhere[s.Spec.Name]
	if NeedsSeveralNodes(&s.Spec) || isElsewhere && (nodeID == "" || p.nodeID != "") {
		return
	}
	for _, other := range p.volumes {
		// A user has chosen to take the volumes to another node. The record of the host path follows when they have arrived.
		if op := other.Operation; op != nil && op.Phase != api.PhaseCopying && op.From == vol.Home {
			nodeID = op.To
		}
	}
	if nodeID != "" {
		vol = api.Clone(vol)
		vol.Home = nodeID
	}
	required := p.nodeIDs
	p.add(v, vol)
	if m.ReadOnly {
		p.nodeIDs = required // A reader that ran before the path had a home is not stopped; see leftHostPath.
	}
}

// nodeOfReadPath returns the node where another project writes a host path that a service reads, or "". The service only
// prefers that node. A limited token must not learn from it where the data of other stacks is.
func nodeOfReadPath(v *store.View, s *api.Service) string {
	if s == nil || !api.HasProjectHostPaths(&s.Spec) || !RunsOneTask(&s.Spec) || s.Scope() != nil {
		return ""
	}
	for _, m := range api.DataMounts(s, &s.Spec, 1) {
		if m.Type != api.DataHostPath || !m.ReadOnly || !m.RunsOnHomeNode() {
			continue
		}
		for vol := range v.Volumes.All() {
			if vol.Type == api.DataHostPath && vol.Home != "" && api.PathContains(vol.HostPath, m.HostPath) {
				return vol.Home
			}
		}
	}
	return ""
}

// leftHostPath reports whether a task was placed with a host path whose home is now another node.
func (p pin) leftHostPath(t *api.Task) bool {
	return slices.ContainsFunc(p.volumes, func(vol *api.Volume) bool {
		isAway := vol.State == api.VolumeReady && vol.Home != "" && vol.Home != t.NodeID
		return isAway && slices.ContainsFunc(t.Data().HostPaths, func(h api.TaskHostPath) bool { return h.Name == vol.Name })
	})
}

// taskHostPaths returns the information about a task's host paths that the task's node needs.
func (p pin) taskHostPaths() (out []api.TaskHostPath) {
	for _, vol := range p.volumes[:len(p.volumes)-p.ofSidecars] {
		if vol.Type == api.DataHostPath {
			out = append(out, api.TaskHostPath{Name: vol.Name, HostPath: vol.HostPath})
		}
	}
	return out
}

// hostPathsLast sorts mounts so that host paths follow all other data.
func hostPathsLast(v *store.View, mounts []api.VolumeMount) []api.VolumeMount {
	rank := func(m api.VolumeMount) int {
		if vol, stored := v.Volumes.One(store.ByName, m.Name); stored && vol.Type == api.DataHostPath {
			return 1
		}
		return 0
	}
	slices.SortStableFunc(mounts, func(a, b api.VolumeMount) int { return rank(a) - rank(b) })
	return mounts
}
