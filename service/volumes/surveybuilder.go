package volumes

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/orchestrator"
)

// surveyBuilder collects the volumes of a Survey, and links them to their services and tasks.
type surveyBuilder struct {
	view   *store.View
	nodes  NodeView
	byName map[string]*Use
}

// NewSurvey builds a Survey from the services that mount named volumes, and from the tasks of the services
// whose volumes have a home node.
func NewSurvey(v *store.View) *Survey {
	nodes := NodeView{view: v}
	b := &surveyBuilder{view: v, nodes: nodes, byName: map[string]*Use{}}
	listed := map[string]bool{}
	for vol := range v.Volumes.All() {
		b.byName[vol.Name] = &Use{Volume: vol, stored: vol}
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
	b.addWrittenFiles(users)
	// First add the volumes of the services that request a home node, because other services that mount these
	// volumes must run on the same node.
	for _, svc := range users {
		if orchestrator.RequestsHomes(svc) {
			b.eachSlot(svc, func(mounts []api.VolumeMount, _ *api.Task, _ bool) { b.add(svc, mounts) })
		}
	}
	for _, svc := range users {
		homed := func(m api.VolumeMount) bool { return m.RunsOnHomeNode() && (m.PerSlot || b.byName[m.Name] != nil) }
		if listed[svc.ID] || len(b.byName) > 0 && slices.ContainsFunc(api.DataMounts(svc, &svc.Spec, 1), homed) {
			b.eachSlot(svc, func(mounts []api.VolumeMount, t *api.Task, current bool) { b.use(svc, mounts, t, current) })
		}
	}
	var volumes []*Use
	for _, name := range slices.Sorted(maps.Keys(b.byName)) {
		u := b.byName[name]
		u.declareGiven()
		u.isPreviewData = belongsToPreview(v, u)
		volumes = append(volumes, u)
	}
	b.linkSidecars(users)
	findPartners(volumes)
	return &Survey{
		view:     v,
		byName:   b.byName,
		Volumes:  volumes,
		Nodes:    nodes,
		Locator:  &Locator{view: v, nodes: nodes, byName: b.byName},
		Placer:   &Placer{view: v, nodes: nodes, volumes: volumes},
		Failover: FailoverRules{view: v, nodes: nodes},
	}
}

// eachSlot calls visit once with the mounts of a service's spec and a nil task, and then with the mounts of
// each task. current is false for the mounts of a task that runs an earlier revision.
func (b *surveyBuilder) eachSlot(svc *api.Service, visit func(mounts []api.VolumeMount, t *api.Task, current bool)) {
	following := func(spec *swarm.ServiceSpec, slot int) []api.VolumeMount {
		return slices.DeleteFunc(api.DataMounts(svc, spec, slot), func(m api.VolumeMount) bool { return !m.RunsOnHomeNode() })
	}
	// A sleeping service has no task, but wakes with the volumes of its first slot.
	isAsleep := orchestrator.IsAsleep(b.view.MainOf(svc))
	visit(slices.DeleteFunc(following(&svc.Spec, 1), func(m api.VolumeMount) bool { return m.PerSlot && !isAsleep }), nil, true)
	for t := range b.view.Tasks.By(store.ByService, svc.ID) {
		r, ok := b.view.Revisions.Get(t.Revision)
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
func (b *surveyBuilder) add(svc *api.Service, mounts []api.VolumeMount) {
	for _, m := range mounts {
		if b.byName[m.Name] == nil && m.Type != api.DataProjectFiles && orchestrator.RequestsHome(b.view, svc, m) {
			b.byName[m.Name] = &Use{Volume: &api.Volume{Name: m.Name, Type: m.Type, HostPath: m.HostPath, State: api.VolumeLocating}}
		}
	}
}

func (b *surveyBuilder) use(svc *api.Service, mounts []api.VolumeMount, t *api.Task, current bool) {
	var first *Use
	var logs []*Use
	for _, m := range mounts {
		u := b.byName[m.Name]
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
		if current && (u.stored == nil || m.PerSlot) && orchestrator.MayLabel(b.view, svc, m.Labels, u.stored) {
			if u.given == nil {
				u.given = map[string]string{}
			}
			maps.Copy(u.given, m.Labels)
		}
		if u.State == api.VolumeShared {
			continue
		}
		if m.HoldsLogs(u.Volume) {
			logs = append(logs, u)
		} else if first = cmp.Or(first, u); first != u {
			first.with, u.with = appendNew(first.with, u), appendNew(u.with, first)
		}
	}
	for _, u := range logs {
		u.saveWith(cmp.Or(first, logs[0]))
	}
}

// declareGiven labels the data that appears later than its service: host paths, written files, and the volumes of slots.
func (u *Use) declareGiven() {
	if u.given != nil && !maps.Equal(u.given, u.Declared) {
		u.Edit().Declare(u.given)
	}
}

// appendNew appends v unless it is already the last element. Duplicates in a survey are always adjacent, so
// this avoids them without a search.
func appendNew[T comparable](list []T, v T) []T {
	if len(list) > 0 && list[len(list)-1] == v {
		return list
	}
	return append(list, v)
}
