package volumes

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/orchestrator"
	"github.com/shoal-cluster/shoal/service/rules/scheduler"
)

// addWrittenFiles adds a volume for each project path that a node reports as written, and decides which services
// cannot follow its home node.
func (b *surveyBuilder) addWrittenFiles(users []*api.Service) {
	for _, svc := range users {
		for _, m := range orchestrator.FollowedFiles(svc) {
			if b.byName[m.Name] == nil && orchestrator.FilesNeedHome(b.view, m) {
				vol := &api.Volume{Name: m.Name, Labels: m.Labels, State: api.VolumeLocating, Home: b.firstHome(m)}
				b.byName[m.Name] = &Use{Volume: vol}
			}
		}
	}
	for _, svc := range users {
		for _, m := range orchestrator.FollowedFiles(svc) {
			u := b.byName[m.Name]
			if u == nil {
				continue
			}
			if u.Files.Folder == "" {
				u.Edit().Type = api.DataProjectFiles
				u.Files.Folder = m.Folder
			}
			if !u.IsPerNodeFor(svc) && b.needsOwnFiles(u, svc) {
				perNode := append(slices.Clip(u.Files.PerNode), svc.Spec.Name)
				u.Edit().Files.PerNode = perNode
			}
		}
	}
}

// withFiles returns the IDs of the nodes on which containers have written to a folder.
func (nv NodeView) withFiles(folder string) (ids []string) {
	for n := range nv.view.Nodes.By(store.ByVolume, folder) {
		ids = append(ids, n.ID)
	}
	return ids
}

// firstHome chooses among the nodes with written files: the node of a running writer, or else that of the last writer.
func (b *surveyBuilder) firstHome(m api.VolumeMount) string {
	nodes := b.nodes.withFiles(m.Folder)
	best := &api.Task{NodeID: nodes[0], DesiredState: swarm.TaskStateShutdown}
	for svc := range b.view.Services.By(store.ByVolume, m.Name) {
		if !orchestrator.WritesFiles(svc, m.Name) {
			continue
		}
		for t := range b.view.Tasks.By(store.ByService, svc.ID) {
			isBetter := t.CreatedAt.After(best.CreatedAt)
			if placed(t) != placed(best) {
				isBetter = placed(t)
			}
			if isBetter && slices.Contains(nodes, t.NodeID) {
				best = t
			}
		}
	}
	return best.NodeID
}

// needsOwnFiles reports whether a service would lose data, or could not run, if it had to follow the files' home node.
func (b *surveyBuilder) needsOwnFiles(u *Use, svc *api.Service) bool {
	home := b.nodes.get(u.Home)
	if home == nil || u.Files.HomeChosen || u.Operation != nil && u.Operation.Kind != api.OperationBackup {
		return false
	}
	written := b.nodes.withFiles(u.Files.Folder)
	var runsAtHome, runsElsewhere bool
	for t := range b.view.Tasks.By(store.ByService, svc.ID) {
		switch {
		case !orchestrator.HasStarted(t) || ended(t) || t.OneOff != nil:
		case t.NodeID == u.Home:
			runsAtHome = true
		case slices.Contains(written, t.NodeID):
			return true
		default:
			runsElsewhere = true
		}
	}
	switch {
	case slices.Contains(u.Services, svc.ID):
		return false // A later change of the service's spec must not separate the service from its data.
	case b.needsSeveralNodes(svc), runsElsewhere && svc.Spec.Labels[api.SidecarOfLabel] != "":
		return true
	case runsAtHome || b.mayRunOn(svc, home):
		return false
	}
	return runsElsewhere || b.hasWriterFor(u, home)
}

// hasWriterFor reports whether some service that writes the files may run on a node.
func (b *surveyBuilder) hasWriterFor(u *Use, n *api.Node) bool {
	for svc := range b.view.Services.By(store.ByVolume, u.Name) {
		if orchestrator.WritesFiles(svc, u.Name) && b.mayRunOn(svc, n) {
			return true
		}
	}
	return false
}

// mayRunOn reports whether a service's constraints and its other data allow a node.
func (b *surveyBuilder) mayRunOn(svc *api.Service, n *api.Node) bool {
	isElsewhere := func(m api.VolumeMount) bool {
		other := b.byName[m.Name]
		follows := other != nil && m.RunsOnHomeNode() && !m.HoldsLogs(other.Volume) && !other.IsPerNodeFor(svc)
		return follows && other.Home != "" && other.Home != n.ID
	}
	return scheduler.Allow(orchestrator.ConstraintsOf(&svc.Spec), n) && !slices.ContainsFunc(api.DataMounts(svc, &svc.Spec, 1), isElsewhere)
}

// needsSeveralNodes reports whether one node cannot run all replicas of a service, or each replica has its own home node.
// Replicas that share a volume are on one node anyway, together with their own volumes.
func (b *surveyBuilder) needsSeveralNodes(svc *api.Service) bool {
	if orchestrator.NeedsSeveralNodes(&svc.Spec) {
		return true
	}
	isPerSlot := func(m api.VolumeMount) bool { return m.PerSlot && m.RunsOnHomeNode() }
	pinsAllReplicas := func(m api.VolumeMount) bool {
		other := b.byName[m.Name]
		return m.Type == api.DataVolume && !m.PerSlot && m.RunsOnHomeNode() && other != nil && other.Home != ""
	}
	mounts := api.VolumeMounts("", &svc.Spec, 1)
	return !orchestrator.RunsOneTask(&svc.Spec) && slices.ContainsFunc(mounts, isPerSlot) && !slices.ContainsFunc(mounts, pinsAllReplicas)
}

// adoptFiles makes the nodes turn the written folders of a group into volumes. It reports whether the home node can
// answer questions about all volumes of the group.
func (p *planner) adoptFiles(g Group) (adopted bool) {
	adopted = true
	for _, u := range g {
		if u.Files.Folder == "" || u.stored == nil || u.State == api.VolumeRemoving {
			continue
		}
		nodes := p.Nodes.withFiles(u.Files.Folder)
		if len(nodes) == 0 && u.Data.IsUnset() && u.State == api.VolumeLocating && u.Backup == nil {
			p.deleted[u] = true // The report was about files that have just been removed.
			adopted = false
		}
		for _, id := range slices.DeleteFunc(nodes, func(id string) bool { return !p.Nodes.Up(id) }) {
			job := api.VolumeJob{Kind: api.JobAdoptFiles, Volumes: []api.JobVolume{{Name: u.Name, Folder: u.Files.Folder}}}
			r, done := p.do(work{key: key(u.ID, "adopt", id), nodeID: id, job: job, retryTimeout: shortRetryTimeout, again: askAgain})
			if done && r.err == nil || id != u.Home || u.Identified || u.Files.HomeChosen {
				continue
			}
			adopted = false
			if done && u.State == api.VolumeLocating {
				u.explain(fmt.Sprintf("node %s cannot turn the written files into a volume: %v", p.Nodes.Name(id), r.err))
			}
		}
	}
	return adopted
}

func (g Group) hasProjectFiles() bool {
	return slices.ContainsFunc(g, func(u *Use) bool { return u.Type == api.DataProjectFiles })
}

// FileWarningsOf returns the FileWarnings of the project files that a service mounts.
func FileWarningsOf(v *store.View, svc *api.Service) (warnings []string) {
	s := &Survey{view: v, Nodes: NodeView{view: v}}
	for _, m := range orchestrator.FollowedFiles(svc) {
		if vol, isStored := v.Volumes.One(store.ByName, m.Name); isStored {
			warnings = append(warnings, s.FileWarnings(&Use{Volume: vol})...)
		}
	}
	return warnings
}

// FileWarnings describes the copies of written project files that are not the volume's data.
func (s *Survey) FileWarnings(u *Use) (warnings []string) {
	v, vol := s.view, u.Volume
	if vol.Files.Folder == "" || vol.Home == "" {
		return nil
	}
	var services []string
	isFollowed := false
	for svc := range v.Services.By(store.ByVolume, vol.Name) {
		follows := slices.ContainsFunc(orchestrator.FollowedFiles(svc), func(m api.VolumeMount) bool { return m.Name == vol.Name })
		isFollowed = isFollowed || follows
		if follows && vol.IsPerNodeFor(svc) {
			services = append(services, svc.Spec.Name)
		}
	}
	if !isFollowed && s.Mounted(vol.Name) {
		return nil // The services have declared the files disposable.
	}
	source := vol.Labels[api.ProjectPathLabel]
	others := slices.DeleteFunc(s.Nodes.withFiles(vol.Files.Folder), func(id string) bool { return id == vol.Home || u.isFormer(id) })
	if len(others) > 0 && !vol.Files.HomeChosen {
		warnings = append(warnings, fmt.Sprintf("containers have written to %s on the nodes %s, but only the files on %s are moved and "+
			"backed up: choose one node with \"shoal volume update --home NODE %s\", or list the mount in the label %s if it is disposable",
			source, s.Nodes.list(append(others, vol.Home)), s.Nodes.Name(vol.Home), vol.Name, api.NoHomeLabel))
	}
	if len(services) > 0 {
		slices.Sort(services)
		warnings = append(warnings, fmt.Sprintf("the tasks of %s use their own node's copy of %s, and do not see what is written on other nodes",
			strings.Join(services, ", "), source))
	}
	return warnings
}

// setOtherFilesAside makes all services follow the home node that a user has chosen. The other nodes set their files aside.
func (u *Use) setOtherFilesAside(facts map[string]api.VolumeFacts, now time.Time) {
	if u.Type != api.DataProjectFiles {
		return
	}
	u.Edit().Files.PerNode = nil
	for _, id := range slices.Sorted(maps.Keys(facts)) {
		if facts[id].HasData && id != u.Home && !u.isFormer(id) {
			u.addFormer(id, now, false)
		}
	}
}
