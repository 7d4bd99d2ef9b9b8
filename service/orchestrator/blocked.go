package orchestrator

import (
	"maps"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/rules/scheduler"
)

// maxBlockedServices is the maximum number of services that BlockedByAvailability checks.
const maxBlockedServices = 20

// BlockedByAvailability finds the drained or paused nodes that could run pending tasks if they were active.
// It returns the names of the affected services, keyed by node ID.
func BlockedByAvailability(v *store.View) map[string][]string {
	closed := map[string]*api.Node{}
	for n := range v.Nodes.All() {
		if n.Spec.Availability != swarm.NodeAvailabilityActive && n.Status.State == swarm.NodeStateReady && !n.NoEngine {
			open := api.Clone(n)
			open.Spec.Availability = swarm.NodeAvailabilityActive
			closed[n.ID] = open
		}
	}
	if len(closed) == 0 {
		return nil
	}
	waiting := map[string]*api.Task{} // one pending task per service
	for t := range v.Tasks.All() {
		if t.NodeID == "" && t.Home == "" && scheduler.Wanted(t) && t.Status.Err != "" && !inBackoff(t) && len(waiting) < maxBlockedServices {
			waiting[t.ServiceID] = t
		}
	}
	if len(waiting) == 0 {
		return nil
	}
	s := nodesOf(v)
	for _, n := range closed {
		s.SetNode(n)
	}
	held := map[string][]string{}
	for _, id := range slices.Sorted(maps.Keys(waiting)) {
		r, ok := v.Revisions.Get(waiting[id].Revision)
		if !ok {
			continue
		}
		q, err := request(v, r)
		if err != nil {
			continue // No node could run this task, regardless of availability.
		}
		of, _ := v.Services.Get(id)
		for _, verdict := range s.Explain(pinOf(v, of, &r.Spec, waiting[id].Slot).restrict(v, q)) {
			if closed[verdict.NodeID] != nil && verdict.Why == "" {
				held[verdict.NodeID] = append(held[verdict.NodeID], r.Spec.Name)
			}
		}
	}
	return held
}
