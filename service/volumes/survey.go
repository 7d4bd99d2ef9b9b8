package volumes

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/service"
	"shoal/service/scheduler"
)

// Survey says who uses the volumes that have a home, or are to get one.
type Survey struct {
	view    *store.View
	byName  map[string]*Use
	Volumes []*Use         // by name
	load    map[string]int // of how many volumes each node has the data; nil until loads is called
}

// Use is a volume with the services and tasks that mount it.
type Use struct {
	*api.Volume                // its version is 0 if it is not stored yet
	Users       []*api.Service // by name
	Writers     []*api.Service
	Tasks       []*api.Task       // past ones included
	labels      map[string]string // that the specs give it
	with        []*Use            // volumes that some task mounts, too; see also findPartners
	partners    []*partners       // for each of its replicas
	stored      *api.Volume       // nil if it is not
}

// NewSurvey looks at the services that mount named volumes, and at the tasks of those with a home.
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
	// First those that give volumes a home, as others follow them there.
	for _, svc := range users {
		if len(svc.Homes) > 0 {
			s.eachSlot(svc, func(mounts []api.VolumeMount, _ *api.Task, _ bool) { s.add(svc, mounts) })
		}
	}
	for _, svc := range users {
		homed := func(m api.VolumeMount) bool { return m.Follows() && (m.PerSlot || s.byName[m.Name] != nil) }
		if listed[svc.ID] || len(s.byName) > 0 && slices.ContainsFunc(api.VolumeMounts(svc.ID, &svc.Spec, 1), homed) {
			s.eachSlot(svc, func(mounts []api.VolumeMount, t *api.Task, current bool) { s.use(svc, mounts, t, current) })
		}
	}
	for _, name := range slices.Sorted(maps.Keys(s.byName)) {
		s.Volumes = append(s.Volumes, s.byName[name])
	}
	s.findPartners()
	return s
}

// eachSlot calls visit with the mounts of a service's spec, without a task, and with those of each task.
// current is false for those of a task that has an earlier revision.
func (s *Survey) eachSlot(svc *api.Service, visit func(mounts []api.VolumeMount, t *api.Task, current bool)) {
	following := func(spec *swarm.ServiceSpec, slot int) []api.VolumeMount {
		return slices.DeleteFunc(api.VolumeMounts(svc.ID, spec, slot), func(m api.VolumeMount) bool { return !m.Follows() })
	}
	visit(slices.DeleteFunc(following(&svc.Spec, 1), func(m api.VolumeMount) bool { return m.PerSlot }), nil, true)
	for t := range s.view.Tasks.By(store.ByService, svc.ID) {
		r, ok := s.view.Revisions.Get(t.Revision)
		switch {
		case !ok:
		case t.Revision == svc.Revision && (!ended(t) || t.DesiredState != swarm.TaskStateRemove):
			visit(following(&svc.Spec, t.Slot), t, true)
		case !ended(t): // also if its revision refused the home that the service asks for now
			has := following(&svc.Spec, t.Slot)
			visit(slices.DeleteFunc(api.VolumeMounts(svc.ID, &r.Spec, t.Slot), func(m api.VolumeMount) bool { return !m.Follows() && !mounted(has, m) }), t, false)
		case t.DesiredState != swarm.TaskStateRemove: // it shows where the data is, if the service still mounts it
			had := api.VolumeMounts(svc.ID, &r.Spec, t.Slot)
			visit(slices.DeleteFunc(following(&svc.Spec, t.Slot), func(m api.VolumeMount) bool { return !mounted(had, m) }), t, true)
		}
	}
}

func mounted(all []api.VolumeMount, m api.VolumeMount) bool {
	return slices.ContainsFunc(all, func(o api.VolumeMount) bool { return o.Name == m.Name })
}

// add adds the volumes that a service gives a home.
func (s *Survey) add(svc *api.Service, mounts []api.VolumeMount) {
	for _, m := range mounts {
		if s.byName[m.Name] == nil && slices.Contains(svc.Homes, m.Source) {
			s.byName[m.Name] = &Use{Volume: &api.Volume{Name: m.Name, State: api.VolumeLocating}}
		}
	}
}

func (s *Survey) use(svc *api.Service, mounts []api.VolumeMount, t *api.Task, current bool) {
	var first *Use
	for _, m := range mounts {
		u := s.byName[m.Name]
		if u == nil {
			continue
		}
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
			maps.Copy(u.labels, given) // the first service counts
		}
		if u.State == api.VolumeShared {
			continue
		}
		if first = cmp.Or(first, u); first != u {
			first.with, u.with = appendNew(first.with, u), appendNew(u.with, first)
		}
	}
}

// mayLabel reports whether the labels of a mount count for its volume. A service that only uses the volume of
// another stack must not take its copies away, and a token for one stack must not make it its own.
func (s *Survey) mayLabel(svc *api.Service, m api.VolumeMount, u *Use) bool {
	stack, owner := service.StackOf(s.view, svc.Spec.Labels), u.Labels[api.StackLabel]
	switch {
	case u.stored == nil || stack == owner:
		return true
	case svc.Scope() != nil:
		return owner == "" && strings.HasPrefix(u.Name, stack+"_") && !api.Ambiguous(u.Name, stack)
	}
	return owner == "" || len(m.Labels) > 0
}

// appendNew appends what is not the last element already. That finds the duplicates of a survey, which
// follow each other, without a search.
func appendNew[T comparable](list []T, v T) []T {
	if len(list) > 0 && list[len(list)-1] == v {
		return list
	}
	return append(list, v)
}

// Add adds a volume that is to get a home although no service asks for that.
func (s *Survey) Add(name string) *Use {
	u := &Use{Volume: &api.Volume{Name: name}}
	with := &Survey{view: s.view, byName: map[string]*Use{name: u}}
	for svc := range s.view.Services.By(store.ByVolume, store.AnyVolume) {
		with.eachSlot(svc, func(mounts []api.VolumeMount, t *api.Task, current bool) { with.use(svc, mounts, t, current) })
	}
	return u
}

// Volume returns the volume of a name; nil if it has no home, and gets none.
func (s *Survey) Volume(name string) *Use { return s.byName[name] }

// Mounted reports whether a service mounts a volume of this name, with or without a home.
func (s *Survey) Mounted(name string) bool {
	for range s.view.Services.By(store.ByVolume, name) {
		return name != ""
	}
	return false
}

// Group is the volumes with the same home that tasks mount together, by name. They move together, and
// their copies are of the same moment: a database may have its log in one, and its tables in another.
type Group []*Use

// GroupOf returns the group of a volume.
func GroupOf(u *Use) Group {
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

// Names returns those of the volumes.
func (g Group) Names() (names []string) {
	for _, u := range g {
		names = append(names, u.Name)
	}
	return names
}

// Users returns the services that mount any of the volumes, by name.
func (g Group) Users() (all []*api.Service) {
	for _, u := range g {
		all = append(all, u.Users...)
	}
	slices.SortFunc(all, func(a, b *api.Service) int { return strings.Compare(a.Spec.Name, b.Spec.Name) })
	return slices.Compact(all)
}

// tasks returns those that mount any of the volumes, some of them twice.
func (g Group) tasks() (all []*api.Task) {
	for _, u := range g {
		all = append(all, u.Tasks...)
	}
	return all
}

// Settings returns those of the volumes that ask for copies, and the strictest if they differ.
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
		}
	}
	return s
}

// ended reports whether a task has stopped for good, or never got a node.
func ended(t *api.Task) bool {
	return api.Terminal(t.Status.State) || t.NodeID == "" && !scheduler.Wanted(t)
}

// placed reports whether a task has a node, and is to run there.
func placed(t *api.Task) bool { return t.NodeID != "" && !ended(t) && scheduler.Wanted(t) }

// atWork reports whether a task may use its volumes on a node, now or soon.
func atWork(t *api.Task, nodeID string) bool {
	return t.NodeID == nodeID && !ended(t) && t.DesiredState != swarm.TaskStateReady
}
