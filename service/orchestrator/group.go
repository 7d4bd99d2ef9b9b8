package orchestrator

import (
	"maps"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/rules/scheduler"
)

// Each member of a group (see api.SidecarOfLabel) has its own plan, which changes only its own tasks. This file collects
// what a plan needs to know about the other members. sidecar.go plans a sidecar, and owner.go plans an owner.

// group is the part of a plan's input that describes the other members of the service's group.
type group struct {
	isSidecar bool
	main      *api.Service
	owner     *member  // nil if the service is no sidecar, or if its owner does not exist
	sidecars  []member // the direct sidecars that should have tasks
	// after lists the members that the service's tasks start after.
	after []api.StartAfter
	// stopsFirst is true if the old task of a slot must stop before the new task starts, whatever the update order.
	stopsFirst bool
	// slotVolumes is true if a sidecar has a volume with a home node for each slot.
	slotVolumes bool
	// incompleteUntil is set while a new main service waits for sidecars that are announced but not created yet.
	incompleteUntil time.Time
	revision        func(id string) (*api.Revision, bool)
	// suits reports whether the node of a task meets the requirements of the sidecars. It is nil for a sidecar.
	suits func(*api.Task) bool
}

// member is another service of the group.
type member struct {
	*api.Service
	tasks []*api.Task // without one-off tasks
	slots map[slotKey][]*api.Task
}

func newMember(v *store.View, s *api.Service) member {
	m := member{Service: s, slots: map[slotKey][]*api.Task{}}
	for t := range v.Tasks.By(store.ByService, s.ID) {
		if t.OneOff == nil {
			m.tasks = append(m.tasks, t)
			m.slots[keyOf(t)] = append(m.slots[keyOf(t)], t)
		}
	}
	return m
}

// sidecarsWithin is how long a new main service waits for its announced sidecars. A deployment creates them within
// moments, unless they wait for other services, which may need the main service in turn.
const sidecarsWithin = 10 * time.Second

// groupOf returns nil for a service that is in no group.
func (t *leaderState) groupOf(v *store.View, s *api.Service, now time.Time) *group {
	if s == nil {
		return nil
	}
	all, announced := v.AllSidecarsOf(s), api.AnnouncedSidecars(s.Spec.Labels)
	if len(all)+len(announced) == 0 && !isSidecar(&s.Spec) {
		return nil
	}
	g := &group{isSidecar: isSidecar(&s.Spec), main: v.MainOf(s), revision: v.Revisions.Get}
	// Two containers in one network namespace cannot listen on the same port.
	g.stopsFirst = api.SharesOf(s.Spec.Labels).Network
	if owner := v.OwnerOf(s); owner != nil && !isSidecar(&g.main.Spec) {
		g.owner, g.after = new(newMember(v, owner)), startOrder(v, s)
	}
	for _, sidecar := range all {
		announced = slices.DeleteFunc(announced, func(name string) bool { return name == sidecar.Spec.Name })
		if sidecarRevision(v, sidecar) == nil {
			continue
		}
		if sidecar.Spec.Labels[api.SidecarOfLabel] == s.Spec.Name {
			g.sidecars = append(g.sidecars, newMember(v, sidecar))
		}
		g.stopsFirst = g.stopsFirst || len(OneWriterMounts(v, sidecar)) > 0 && endsWith(v, sidecar, s)
		g.slotVolumes = g.slotVolumes || hasSlotVolumes(sidecar)
	}
	if len(announced) > 0 && now.Sub(s.CreatedAt).Abs() < sidecarsWithin {
		g.incompleteUntil = s.CreatedAt.Add(sidecarsWithin)
	}
	if !isSidecar(&s.Spec) {
		q := sidecarsRequest(v, s)
		g.suits = func(task *api.Task) bool { return t.nodes.SuitsSidecars(q, task) }
	}
	return g
}

func isSidecar(spec *swarm.ServiceSpec) bool { return spec.Labels[api.SidecarOfLabel] != "" }

// endsWith reports whether the tasks of a direct or indirect sidecar of owner are replaced with the tasks of owner.
func endsWith(v *store.View, sidecar, owner *api.Service) bool {
	for s := sidecar; s.ID != owner.ID; s = v.OwnerOf(s) {
		if !api.SharesOf(s.Spec.Labels).Any() {
			return false
		}
	}
	return true
}

// startOrder returns the members that a sidecar's tasks start after. A member that was removed or stopped is left out.
func startOrder(v *store.View, s *api.Service) []api.StartAfter {
	members := v.GroupOf(s)
	after := slices.DeleteFunc(api.StartsAfter(s.Spec.Labels), func(a api.StartAfter) bool {
		runs := func(m *api.Service) bool { return m.Spec.Name == a.Service && !m.Settings().Stopped }
		return !slices.ContainsFunc(members, runs)
	})
	owner := s.Spec.Labels[api.SidecarOfLabel]
	if !slices.ContainsFunc(after, func(a api.StartAfter) bool { return a.Service == owner }) {
		after = append(after, api.StartAfter{Service: owner})
	}
	return after
}

// sidecarRevision returns the revision that a sidecar would run beside a new task of its owner. It returns nil if the
// sidecar would run no task there.
func sidecarRevision(v *store.View, s *api.Service) *api.Revision {
	if r, ok := v.Revisions.Get(revisionBesideNewTask(s)); ok && !s.Settings().Stopped {
		return r
	}
	return nil
}

func revisionBesideNewTask(s *api.Service) string {
	failed := s.Rollout().Is(api.RolloutUpdate, api.RolloutPaused) && s.PreviousRevision != ""
	if s.Hold != nil || failed {
		return s.PreviousRevision
	}
	return s.Revision
}

// revisionBeforeUpdate is like sidecarRevision, but returns the previous revision while the sidecar is being updated.
func revisionBeforeUpdate(v *store.View, s *api.Service) *api.Revision {
	if r, ok := v.Revisions.Get(s.PreviousRevision); ok && s.Rollout().Is(api.RolloutUpdate, api.RolloutRunning) {
		return r
	}
	return sidecarRevision(v, s)
}

// addSidecars adds the requirements of all sidecars to a request of their main service.
func addSidecars(v *store.View, main *api.Service, q *scheduler.Request, choose func(*store.View, *api.Service) *api.Revision) {
	for _, s := range v.AllSidecarsOf(main) {
		r := choose(v, s)
		if r == nil {
			continue
		}
		if sidecar, err := ownRequest(v, r); err == nil { // The sidecar's own tasks show the error.
			q.AddSidecar(s.Spec.Name, sidecar)
		}
	}
}

// sidecarsRequest returns the requirements of a main service's sidecars alone.
func sidecarsRequest(v *store.View, main *api.Service) (q scheduler.Request) {
	addSidecars(v, main, &q, sidecarRevision)
	return q
}

// addSidecarVolumes makes the task of a main service follow the volumes of its sidecars. A volume on another node
// stops no running task: the group moves only if it can run there (see displaced).
func (p *pin) addSidecarVolumes(v *store.View, main *api.Service, slot int) {
	own := p.nodeIDs
	for _, s := range v.AllSidecarsOf(main) {
		r := sidecarRevision(v, s)
		if r == nil {
			continue
		}
		other := ownPin(v, s, &r.Spec, slot)
		p.wait = p.wait || other.wait
		for _, vol := range other.volumes {
			if !p.has(vol.Name) {
				p.add(v, vol)
				p.ofSidecars++
			}
		}
	}
	p.nodeIDs = own
	if p.wait {
		p.nodeID = ""
	}
}

// GroupReplicas returns the number of replicas that the sidecars of a replicated main service have.
func GroupReplicas(main *api.Service) uint64 {
	if main.Settings().Stopped {
		return 0
	}
	return uint64(api.Replicas(main.Spec.Mode))
}

// markGroups marks the other members of the groups of all dirty services as dirty.
func (t *leaderState) markGroups(v *store.View) {
	for range v.Services.Keys(store.ByOwner) { // The body runs once if the cluster has any sidecar.
		for _, id := range slices.Collect(maps.Keys(t.dirty)) {
			s, _ := v.Services.Get(id)
			t.markGroup(v, s)
		}
		return
	}
}

// markGroup marks the members of a service's group as dirty. The service may be nil, or a former version.
func (t *leaderState) markGroup(v *store.View, s *api.Service) {
	for _, m := range slices.Concat(v.GroupOf(s), v.SidecarsOf(s)) {
		t.dirty[m.ID] = true
	}
}
