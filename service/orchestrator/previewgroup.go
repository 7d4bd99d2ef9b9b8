package orchestrator

import (
	"maps"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/rules/scheduler"
)

// previewSidecar predicts the tasks of a sidecar from those of its main service. main is the result of the dry run for
// the main service, or nil if that service does not change.
func previewSidecar(v *store.View, s *scheduler.State, c PlannedChange, main *api.Preview) (p api.Preview) {
	owner := v.MainOf(c.Next)
	r, ok := v.Revisions.Get(owner.Revision)
	if !ok || isSidecar(&owner.Spec) {
		return p
	}
	q, _ := request(v, r) // The dry run has validated the spec.
	limit := maxDryRunTasks
	p.Nodes = map[string]int{}
	if main != nil {
		maps.Copy(p.Nodes, main.Nodes)
		p.Waiting, p.Why, limit = main.Waiting, main.Why, main.Kept
	}
	sidecar, stays := newMember(v, c.Next), keptTaskFilter(v, c, nil)
	tasks := slices.DeleteFunc(newMember(v, owner).tasks, func(t *api.Task) bool { return !scheduler.Wanted(t) })
	for _, t := range tasks[:min(limit, len(tasks))] {
		pin, nodeID := pinOf(v, owner, &r.Spec, t.Slot), t.NodeID
		var err error
		switch {
		case nodeID == "" || pin.why != "" || pin.nodeID != "" && pin.nodeID != nodeID || !s.SuitsSidecars(q, t):
			s.RemoveTask(t.ID)
			nodeID, err = previewPlace(v, s, s.Pass(q), pin, t, map[string]string{})
		case slices.ContainsFunc(sidecar.slots[keyOf(t)], func(o *api.Task) bool { return scheduler.Wanted(o) && stays(o) }):
			p.Kept++
			continue
		}
		if err != nil {
			s.SetTask(t, r)
			p.Waiting, p.Why = p.Waiting+1, err.Error()
			continue
		}
		p.Nodes[nodeName(v, nodeID)]++
	}
	return p
}

// previewSidecars fills in the results for the sidecars among the changes, after all other services have theirs.
func previewSidecars(v *store.View, s *scheduler.State, changes []PlannedChange, out []api.Preview) {
	for i, c := range changes {
		if c.Next == nil || !isSidecar(&c.Next.Spec) {
			continue
		}
		var main *api.Preview
		mainID := v.MainOf(c.Next).ID
		if j := slices.IndexFunc(changes, func(o PlannedChange) bool { return o.Next != nil && o.Next.ID == mainID }); j >= 0 {
			main = &out[j]
		}
		out[i] = previewSidecar(v, s, c, main)
	}
}
