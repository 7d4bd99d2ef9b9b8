package volumes

import (
	"cmp"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// linkSidecars makes the volumes of a main service's task and of its sidecars move together, as if one task mounted them
// all. The tasks run on one node, so none of these volumes could move alone.
func (b *surveyBuilder) linkSidecars(users []*api.Service) {
	type replica struct {
		mainID string
		slot   int
	}
	firsts, logs := map[replica]*Use{}, map[replica][]*Use{}
	for _, svc := range users {
		members := b.view.GroupOf(svc)
		if members == nil {
			continue
		}
		b.eachSlot(svc, func(mounts []api.VolumeMount, t *api.Task, _ bool) {
			key := replica{members[0].ID, cmp.Or(t, &api.Task{Slot: 1}).Slot}
			for _, m := range mounts {
				u := b.byName[m.Name]
				if u == nil || u.State == api.VolumeShared {
					continue
				}
				if m.HoldsLogs(u.Volume) {
					logs[key] = appendNew(logs[key], u)
					continue
				}
				firsts[key] = cmp.Or(firsts[key], u)
				if first := firsts[key]; first != u {
					first.with, u.with = appendNew(first.with, u), appendNew(u.with, first)
				}
			}
		})
	}
	for key, paths := range logs {
		for _, u := range paths {
			u.saveWith(cmp.Or(firsts[key], paths[0]))
		}
	}
}
