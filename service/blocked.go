package service

import (
	"maps"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/service/scheduler"
)

// heldUpMost bounds how many services BlockedByAvailability checks.
const heldUpMost = 20

// BlockedByAvailability finds nodes that are drained or paused and would otherwise take
// tasks that wait. It returns the names of these services by node ID.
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
	waiting := map[string]*api.Task{} // one per service
	for t := range v.Tasks.All() {
		if t.NodeID == "" && t.Home == "" && scheduler.Wanted(t) && t.Status.Err != "" && !inBackoff(t) && len(waiting) < heldUpMost {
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
			continue // no node would take it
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
