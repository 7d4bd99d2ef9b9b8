package volumes

import (
	"cmp"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/rules/scheduler"
)

// Survey records which services and tasks use the volumes that have a home node or are about to get one.
type Survey struct {
	view    *store.View
	byName  map[string]*Use
	Volumes []*Use // sorted by name

	Nodes    NodeView
	Locator  *Locator
	Placer   *Placer
	Failover FailoverRules
}

// Use is a volume with the services and tasks that mount it.
type Use struct {
	*api.Volume                // the version is 0 if the volume is not stored yet
	Users       []*api.Service // sorted by name
	Writers     []*api.Service
	Tasks       []*api.Task       // includes tasks that have exited
	given       map[string]string // the labels of the mounts, for data that is not stored together with its service
	with        []*Use            // other volumes that are mounted by the same task; see also findPartners
	// savedWith links host paths with logs to the other data of their tasks. Only backups follow these links.
	savedWith []*Use
	// partners has one entry for each replica of the volume. Each entry is the set of volumes whose replicas
	// came from the same transfer.
	partners []*partners
	stored   *api.Volume // nil if the volume is not stored yet

	isPreviewData bool
}

// Add adds a volume that should get a home node even though no service requests one.
func (s *Survey) Add(name string) *Use {
	u := &Use{Volume: &api.Volume{Name: name}}
	if api.IsProjectFilesName(name) {
		u.Type = api.DataProjectFiles
	}
	with := &surveyBuilder{view: s.view, nodes: s.Nodes, byName: map[string]*Use{name: u}}
	for svc := range s.view.Services.By(store.ByVolume, store.AnyVolume) {
		with.eachSlot(svc, func(mounts []api.VolumeMount, t *api.Task, current bool) { with.use(svc, mounts, t, current) })
	}
	u.declareGiven()
	return u
}

// View returns the state that the survey was built from.
func (s *Survey) View() *store.View { return s.view }

// Volume returns the volume with the given name, or nil if that volume has no home node and is not about to get one.
func (s *Survey) Volume(name string) *Use { return s.byName[name] }

// Mounted reports whether any service mounts a volume with this name, whether or not the volume has a home node.
func (s *Survey) Mounted(name string) bool {
	for range s.view.Services.By(store.ByVolume, name) {
		return name != ""
	}
	return false
}

// Group is a set of volumes, sorted by name, that have the same home node and that tasks mount together. The
// volumes move together, and their replicas are from the same point in time, because a database may keep its
// log in one volume and its tables in another.
type Group []*Use

// GroupOf returns the volumes that move and replicate together with a volume. A host path does neither, so it is alone.
func GroupOf(u *Use) Group {
	if u.IsHostPath() {
		return Group{u}
	}
	return slices.DeleteFunc(DataOf(u), (*Use).IsHostPath)
}

// IsHostPath reports whether the volume stands for a directory or file of its home node.
func (u *Use) IsHostPath() bool { return u.Type == api.DataHostPath }

// DataOf returns all data that is connected to a volume by the tasks on its home node, including host paths that
// keep these tasks there.
func DataOf(u *Use) Group {
	return connectedTo(u, func(o *Use) []*Use { return o.with })
}

// BackupGroupOf is like DataOf, and also includes the logs of the tasks.
func BackupGroupOf(u *Use) Group {
	return connectedTo(u, func(o *Use) []*Use { return slices.Concat(o.with, o.savedWith) })
}

func connectedTo(u *Use, linksOf func(*Use) []*Use) Group {
	g, seen := Group{u}, map[*Use]bool{u: true}
	for i := 0; i < len(g) && u.Home != ""; i++ {
		for _, o := range linksOf(g[i]) {
			if !seen[o] && o.Home == u.Home && o.State == u.State {
				g, seen[o] = append(g, o), true
			}
		}
	}
	slices.SortFunc(g, func(a, b *Use) int { return strings.Compare(a.Name, b.Name) })
	return g
}

// Names returns the names of the group's volumes.
func (g Group) Names() (names []string) {
	for _, u := range g {
		names = append(names, u.Name)
	}
	return names
}

// Users returns the services that mount any of the group's volumes, sorted by name.
func (g Group) Users() (all []*api.Service) {
	for _, u := range g {
		all = append(all, u.Users...)
	}
	slices.SortFunc(all, func(a, b *api.Service) int { return strings.Compare(a.Spec.Name, b.Spec.Name) })
	return slices.Compact(all)
}

// tasks returns the tasks that mount any of the group's volumes. The result may contain duplicates.
func (g Group) tasks() (all []*api.Task) {
	for _, u := range g {
		all = append(all, u.Tasks...)
	}
	return all
}

// Settings returns the settings of the group's replicated volumes. Where their settings differ, it returns
// the strictest value.
func (g Group) Settings() api.VolumeSettings {
	s := g[0].Settings()
	for _, u := range g[1:] {
		switch o := u.Settings(); {
		case s.Copies == 1:
			s = o
		case o.Copies > 1:
			s.Copies, s.CopyEvery, s.Failover = max(s.Copies, o.Copies), min(s.CopyEvery, o.CopyEvery), max(s.Failover, o.Failover)
			s.CopyLimit = min(cmp.Or(s.CopyLimit, o.CopyLimit), cmp.Or(o.CopyLimit, s.CopyLimit))
			s.Manual, s.NoPause = s.Manual || o.Manual, s.NoPause && o.NoPause
			s.HA = s.HA || o.HA
		}
	}
	if s.HA {
		s.Failover = g.haFailover()
	}
	return s
}

// ended reports whether a task has stopped permanently, or was shut down before it was assigned to a node.
func ended(t *api.Task) bool {
	return api.Terminal(t.Status.State) || t.NodeID == "" && !scheduler.Wanted(t)
}

// placed reports whether a task is assigned to a node and should run there.
func placed(t *api.Task) bool { return t.NodeID != "" && !ended(t) && scheduler.Wanted(t) }

// isAssignedTo reports whether a task is assigned to the given node. The empty ID is no node: both an unassigned task
// and the home of a volume that is being restored to a new cluster have it.
func isAssignedTo(t *api.Task, nodeID string) bool {
	return nodeID != "" && t.NodeID == nodeID
}

// atWork reports whether a task may be using its volumes on the given node, now or soon.
func atWork(t *api.Task, nodeID string) bool {
	return isAssignedTo(t, nodeID) && !ended(t) && t.DesiredState != swarm.TaskStateReady
}
