package orchestrator

import (
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/rules/scheduler"
)

// Project files pin no task until a node reports that a container has written to them. Their tasks may run on several
// nodes by then. This file has the rules for the time before and just after that report.

// FilesNeedHome reports whether project files have been written, and a service that writes them can follow a home node.
func FilesNeedHome(v *store.View, m api.VolumeMount) bool {
	if _, isWritten := v.Nodes.One(store.ByVolume, m.Folder); !isWritten {
		return false
	}
	for s := range v.Services.By(store.ByVolume, m.Name) {
		if WritesFiles(s, m.Name) {
			return true
		}
	}
	return false
}

// UnwrittenFiles returns the writable project paths of a service that no container has written to. It returns none if a
// node has never reported its writes.
func UnwrittenFiles(v *store.View, spec *swarm.ServiceSpec) (paths []string) {
	for _, m := range api.ProjectFileMounts(spec) {
		_, isReported := v.Nodes.One(store.ByVolume, m.Folder)
		_, isVolume := v.Volumes.One(store.ByName, m.Name)
		if !isReported && !isVolume && !v.HasUnversionedNode() {
			paths = append(paths, m.Labels[api.ProjectPathLabel])
		}
	}
	return paths
}

// WritesFiles reports whether a service can write to the named project files, and has not opted out of their home node.
func WritesFiles(s *api.Service, name string) bool {
	return slices.ContainsFunc(FollowedFiles(s), func(m api.VolumeMount) bool { return m.Name == name && !m.ReadOnly })
}

// FollowedFiles returns a service's mounts of the project files that it runs with once they are written.
func FollowedFiles(s *api.Service) []api.VolumeMount {
	if s.Spec.Labels[api.ProjectFilesLabel] == "" {
		return nil
	}
	return slices.DeleteFunc(api.DataMounts(s, &s.Spec, 1), func(m api.VolumeMount) bool {
		return m.Type != api.DataProjectFiles || !m.RunsOnHomeNode()
	})
}

// HasData reports whether the cluster has a volume, or written project files that may become one.
func HasData(v *store.View) bool {
	if v.Volumes.Len() > 0 {
		return true
	}
	_, isWritten := v.Nodes.One(store.ByVolume, store.AnyVolume)
	return isWritten
}

// HasStarted reports whether a task should run, and its node has begun to start it.
func HasStarted(t *api.Task) bool {
	return scheduler.Wanted(t) && !api.Before(t.Status.State, swarm.TaskStateStarting)
}

// awayFromFiles reports whether a task had started on another node when its project files got their home node, and has
// all its other data. Such a task is not stopped before its replacement runs.
func (p pin) awayFromFiles(t *api.Task) (away bool) {
	if p.hold || !HasStarted(t) {
		return false
	}
	for _, vol := range p.volumes {
		switch {
		case vol.Home == t.NodeID || !slices.Contains(p.nodeIDs, vol.Home):
		case vol.Type != api.DataProjectFiles || vol.Files.HomeChosen:
			return false
		default:
			away = true
		}
	}
	return away
}

// mountsAbandonedFiles reports whether a task must be replaced because what it writes to project files reaches no volume.
func (p pin) mountsAbandonedFiles(t *api.Task) bool {
	own := p.volumes[:len(p.volumes)-p.ofSidecars]
	return slices.ContainsFunc(own, func(vol *api.Volume) bool { return vol.HasAbandonedFilesOf(t) })
}

// movesToFiles reports whether a task is replaced now to see what others have written to its project files. A task
// without api.TaskData.Files follows only when it is replaced for another reason.
func (p *movePlanner) movesToFiles(t *task) bool {
	return t.Data().Files != nil && !p.sidecar() && p.pin(t).awayFromFiles(t.Task) && p.mayStay(t)
}

// nodeOfFiles returns the node that a task prefers because of project files that do not pin it, or "". Containers on that
// node may yet write to the files, for example while they shut down.
func (p *placementView) nodeOfFiles(v *store.View, t *task) string {
	if p.service == nil || t.slot == nil {
		return ""
	}
	mounts := FollowedFiles(p.service)
	if len(mounts) == 0 {
		return ""
	}
	var last *api.Task
	for _, o := range t.slot.tasks {
		last = laterRun(last, o.Task)
	}
	hasWritten := func(m api.VolumeMount) bool {
		n := p.node(last.NodeID)
		return n != nil && slices.Contains(n.WrittenFiles, m.Folder)
	}
	switch {
	case last != nil && slices.ContainsFunc(mounts, hasWritten):
		return last.NodeID
	case last != nil && last.Leave, !RunsOneTask(&p.service.Spec):
		return "" // Files that nothing has written do not keep tasks from spreading.
	case last != nil:
		return last.NodeID
	}
	for _, m := range mounts {
		for other := range v.Services.By(store.ByVolume, m.Name) {
			if !RunsOneTask(&other.Spec) {
				continue
			}
			for o := range v.Tasks.By(store.ByService, other.ID) {
				last = laterRun(last, o)
			}
		}
	}
	if last == nil {
		return ""
	}
	return last.NodeID
}

// laterRun returns t if it is newer than last, which may be nil, and has or had a chance to run on a node.
func laterRun(last, t *api.Task) *api.Task {
	if t.NodeID != "" && t.Status.State != swarm.TaskStateRejected && (last == nil || t.CreatedAt.After(last.CreatedAt)) {
		return t
	}
	return last
}

// preferNode returns a pin that chooses a node as the home node of volumes that have none, if the node accepts the task.
func (pl *placer) preferNode(p pin, nodeID string) pin {
	if nodeID == "" || p.nodeID != "" || p.wait {
		return p
	}
	preferring := p
	preferring.nodeID = nodeID
	q := preferring.restrict(pl.term.leases.view, pl.pass.Request())
	q.Volume = nil // The data is not on the node yet, so the node must also suit an anti-affinity group.
	if q.Avoid[nodeID] > 0 || pl.term.nodes.RefusalAt(q, nodeID) != "" {
		return p
	}
	return preferring
}

// taskFiles returns the value of TaskData.Files for a new task.
func taskFiles(v *store.View, spec *swarm.ServiceSpec) *api.TaskFiles {
	mounts := api.ProjectFileMounts(spec)
	if len(mounts) == 0 || v.Cluster() == nil {
		return nil
	}
	barriers := map[string]string{}
	for _, m := range mounts {
		if b := v.Cluster().FileAuthors[m.Name].Barrier; BarrierApplies(v, b) {
			barriers[m.Name] = b.Revision
		}
	}
	if len(barriers) == 0 {
		return &api.TaskFiles{}
	}
	return &api.TaskFiles{Barriers: barriers}
}

// BarrierApplies reports whether the service of a barrier exists, and has not been rolled back to an earlier revision.
func BarrierApplies(v *store.View, b api.FileBarrier) bool {
	s, ok := v.Services.Get(b.ServiceID)
	if !ok {
		return false
	}
	r, ok := v.Revisions.Get(s.Revision)
	return ok && r.Number >= b.Number
}

// applyFiles marks the services that are exempt from a volume's home node, because they have waited for its record, too.
func (t *leaderState) applyFiles(v *store.View, vol *api.Volume) {
	for _, name := range vol.Files.PerNode {
		if s, ok := v.Services.One(store.ByName, name); ok {
			t.dirty[s.ID] = true
			delete(t.slots, s.ID)
		}
	}
}
