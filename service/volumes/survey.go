package volumes

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/api"
	"shoal/cluster/store"
	"shoal/service/orchestrator"
	"shoal/service/rules/scheduler"
)

// Survey records which services and tasks use the volumes that have a home node or are about to get one.
type Survey struct {
	view    *store.View
	byName  map[string]*Use
	Volumes []*Use         // sorted by name
	load    map[string]int // the number of volumes and volume replicas on each node; nil until loads is called
}

// Use is a volume with the services and tasks that mount it.
type Use struct {
	*api.Volume                // the version is 0 if the volume is not stored yet
	Users       []*api.Service // sorted by name
	Writers     []*api.Service
	Tasks       []*api.Task       // includes tasks that have exited
	labels      map[string]string // the labels that the service specs give the volume
	with        []*Use            // other volumes that are mounted by the same task; see also findPartners
	// partners has one entry for each replica of the volume. Each entry is the set of volumes whose replicas
	// came from the same transfer.
	partners []*partners
	stored   *api.Volume // nil if the volume is not stored yet
}

// NewSurvey builds a Survey from the services that mount named volumes, and from the tasks of the services
// whose volumes have a home node.
func NewSurvey(v *store.View) *Survey {
	s := &Survey{view: v, byName: map[string]*Use{}}
	listed := map[string]bool{}
	for vol := range v.Volumes.All() {
		s.byName[vol.Name] = &Use{Volume: vol, stored: vol}
		for _, id := range vol.Services {
			listed[id] = true
		}
	}
	var users []*api.Service
	for id := range listed {
		if svc, ok := v.Services.Get(id); ok {
			users = append(users, svc)
		}
	}
	for svc := range v.Services.By(store.ByVolume, store.AnyVolume) {
		if !listed[svc.ID] {
			users = append(users, svc)
		}
	}
	slices.SortFunc(users, func(a, b *api.Service) int { return strings.Compare(a.Spec.Name, b.Spec.Name) })
	s.addWrittenFiles(users)
	// First add the volumes of the services that request a home node, because other services that mount these
	// volumes must run on the same node.
	for _, svc := range users {
		if orchestrator.RequestsHomes(svc) {
			s.eachSlot(svc, func(mounts []api.VolumeMount, _ *api.Task, _ bool) { s.add(svc, mounts) })
		}
	}
	for _, svc := range users {
		homed := func(m api.VolumeMount) bool { return m.RunsOnHomeNode() && (m.PerSlot || s.byName[m.Name] != nil) }
		if listed[svc.ID] || len(s.byName) > 0 && slices.ContainsFunc(api.DataMounts(svc, &svc.Spec, 1), homed) {
			s.eachSlot(svc, func(mounts []api.VolumeMount, t *api.Task, current bool) { s.use(svc, mounts, t, current) })
		}
	}
	for _, name := range slices.Sorted(maps.Keys(s.byName)) {
		s.Volumes = append(s.Volumes, s.byName[name])
	}
	s.linkSidecars(users)
	s.findPartners()
	return s
}

// eachSlot calls visit once with the mounts of a service's spec and a nil task, and then with the mounts of
// each task. current is false for the mounts of a task that runs an earlier revision.
func (s *Survey) eachSlot(svc *api.Service, visit func(mounts []api.VolumeMount, t *api.Task, current bool)) {
	following := func(spec *swarm.ServiceSpec, slot int) []api.VolumeMount {
		return slices.DeleteFunc(api.DataMounts(svc, spec, slot), func(m api.VolumeMount) bool { return !m.RunsOnHomeNode() })
	}
	visit(slices.DeleteFunc(following(&svc.Spec, 1), func(m api.VolumeMount) bool { return m.PerSlot }), nil, true)
	for t := range s.view.Tasks.By(store.ByService, svc.ID) {
		r, ok := s.view.Revisions.Get(t.Revision)
		switch {
		case !ok:
		case t.Revision == svc.Revision && (!ended(t) || t.DesiredState != swarm.TaskStateRemove):
			visit(following(&svc.Spec, t.Slot), t, true)
		// The task has not exited. This case includes a task whose service revision had opted out of a home
		// node for its volumes, although the service now requests one.
		case !ended(t):
			has := following(&svc.Spec, t.Slot)
			visit(
				slices.DeleteFunc(api.DataMounts(svc, &r.Spec, t.Slot), func(m api.VolumeMount) bool { return !m.RunsOnHomeNode() && !mounted(has, m) }),
				t,
				false,
			)
		// an exited task shows where the data is, if the service still mounts the volume
		case t.DesiredState != swarm.TaskStateRemove:
			had := api.DataMounts(svc, &r.Spec, t.Slot)
			visit(slices.DeleteFunc(following(&svc.Spec, t.Slot), func(m api.VolumeMount) bool { return !mounted(had, m) }), t, true)
		}
	}
}

func mounted(all []api.VolumeMount, m api.VolumeMount) bool {
	return slices.ContainsFunc(all, func(o api.VolumeMount) bool { return o.Name == m.Name })
}

// add adds the volumes for which a service requests a home node.
func (s *Survey) add(svc *api.Service, mounts []api.VolumeMount) {
	for _, m := range mounts {
		if s.byName[m.Name] == nil && m.Type != api.DataProjectFiles && orchestrator.RequestsHome(s.view, svc, m) {
			s.byName[m.Name] = &Use{Volume: &api.Volume{Name: m.Name, Type: m.Type, HostPath: m.HostPath, State: api.VolumeLocating}}
		}
	}
}

func (s *Survey) use(svc *api.Service, mounts []api.VolumeMount, t *api.Task, current bool) {
	var first *Use
	for _, m := range mounts {
		u := s.byName[m.Name]
		if u == nil || u.IsPerNodeFor(svc) {
			continue
		}
		u.adoptHostPath(svc, m)
		u.Users = appendNew(u.Users, svc)
		if !m.ReadOnly {
			u.Writers = appendNew(u.Writers, svc)
		}
		if t != nil {
			u.Tasks = appendNew(u.Tasks, t)
		}
		if current && s.mayLabel(svc, m, u) {
			given := u.labels
			u.labels = map[string]string{}
			maps.Copy(u.labels, m.Labels)
			maps.Copy(u.labels, given) // If several services give the volume the same label, the first service's value takes precedence.
		}
		if u.State == api.VolumeShared {
			continue
		}
		if first = cmp.Or(first, u); first != u {
			first.with, u.with = appendNew(first.with, u), appendNew(u.with, first)
		}
	}
}

// mayLabel reports whether the labels of a mount apply to its volume. A service that only uses the volume of
// another stack must not be able to remove the volume's replicas. A token that is limited to one stack must
// not be able to take over the volume.
func (s *Survey) mayLabel(svc *api.Service, m api.VolumeMount, u *Use) bool {
	stack, owner := orchestrator.StackOf(s.view, svc.Spec.Labels), u.Labels[api.StackLabel]
	switch {
	case u.stored == nil || stack == owner:
		return true
	case svc.Scope() != nil:
		return owner == "" && strings.HasPrefix(u.Name, stack+"_") && !api.Ambiguous(u.Name, stack)
	}
	return owner == "" || len(m.Labels) > 0
}

// appendNew appends v unless it is already the last element. Duplicates in a survey are always adjacent, so
// this avoids them without a search.
func appendNew[T comparable](list []T, v T) []T {
	if len(list) > 0 && list[len(list)-1] == v {
		return list
	}
	return append(list, v)
}

// Add adds a volume that should get a home node even though no service requests one.
func (s *Survey) Add(name string) *Use {
	u := &Use{Volume: &api.Volume{Name: name}}
	if api.IsProjectFilesName(name) {
		u.Type = api.DataProjectFiles
	}
	with := &Survey{view: s.view, byName: map[string]*Use{name: u}}
	for svc := range s.view.Services.By(store.ByVolume, store.AnyVolume) {
		with.eachSlot(svc, func(mounts []api.VolumeMount, t *api.Task, current bool) { with.use(svc, mounts, t, current) })
	}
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

// DataOf returns all data that is connected to a volume by the tasks on its home node, including host paths.
func DataOf(u *Use) Group {
	g, seen := Group{u}, map[*Use]bool{u: true}
	for i := 0; i < len(g) && u.Home != ""; i++ {
		for _, o := range g[i].with {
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
