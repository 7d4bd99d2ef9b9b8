package scheduler

import (
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// The task of a group's main service reserves the CPU and memory of the whole group, and its sidecars reserve nothing.
// So no other task can take the room of a sidecar that is not placed yet, or that is being restarted.

// AddSidecar adds the requirements of a sidecar to the request of its group's main service.
func (q *Request) AddSidecar(name string, sidecar Request) {
	q.ForSidecars.NanoCPUs += sidecar.NanoCPUs
	q.ForSidecars.MemoryBytes += sidecar.Memory
	q.NanoCPUs += sidecar.NanoCPUs
	q.Memory += sidecar.Memory
	if limit := sidecar.MaxPerNode; limit > 0 && (q.MaxPerNode == 0 || limit < q.MaxPerNode) {
		q.MaxPerNode = limit
	}
	if len(q.Spread) == 0 {
		q.Spread = sidecar.Spread
	}
	for _, f := range sidecar.filtersAsSidecar() {
		q.sidecars = append(q.sidecars, forSidecar{f, name})
	}
}

// filtersAsSidecar returns the filters that the node of a sidecar must pass. The node's state, its room and the limit
// per node are checked for the main service.
func (q Request) filtersAsSidecar() []filter {
	q.NanoCPUs, q.Memory, q.MaxPerNode = 0, 0, 0
	all, own := q.filters()
	return all[own:]
}

// forSidecar is a filter whose message names the sidecar that needs it.
type forSidecar struct {
	filter
	name string
}

func (f forSidecar) refusal(r refused) string {
	return "sidecar " + f.name + ": " + f.filter.refusal(r)
}

// PlaceBeside places a sidecar's task on the node of its owner's task, even if that node is paused or drained. It
// returns the reason if the node does not accept the task.
func (s *State) PlaceBeside(q Request, t *api.Task, nodeID string) (refusal string) {
	n, ok := s.nodes[nodeID]
	if !ok {
		return "not in the swarm any more"
	}
	if why := firstRefusal(append([]filter{ready{}, engineAnswers{}}, q.filtersAsSidecar()...), n); why != "" {
		return why
	}
	s.set(t.ID, load{node: n, need: s.share(need{serviceID: q.ServiceID}), wanted: true})
	return ""
}

// RefusalToGrow returns the reason why the node of a main service's task has no room for the present reservations of the
// sidecars, or "" if it has.
func (s *State) RefusalToGrow(t *api.Task, want api.Reservation) string {
	n, ok := s.nodes[t.NodeID]
	if !ok {
		return ""
	}
	var filters []filter
	has := t.SidecarReservation()
	if more := want.MemoryBytes - has.MemoryBytes; more > 0 {
		filters = append(filters, memory(more))
	}
	if more := want.NanoCPUs - has.NanoCPUs; more > 0 {
		filters = append(filters, cpus(more))
	}
	return firstRefusal(filters, n)
}

// SuitsSidecars reports whether the node of a main service's task meets the present requirements of the sidecars.
func (s *State) SuitsSidecars(q Request, t *api.Task) bool {
	n, ok := s.nodes[t.NodeID]
	refuses := func(f filter) bool { return !f.accepts(n) }
	return !ok || !slices.ContainsFunc(q.sidecars, refuses) && s.RefusalToGrow(t, q.ForSidecars) == ""
}

// reservedBy returns what a task reserves on its node.
func reservedBy(t *api.Task, r *api.Revision) (cpus, memory int64) {
	if t.Sidecar != nil {
		return 0, 0
	}
	cpus, memory = reserved(r)
	sidecars := t.SidecarReservation()
	return cpus + sidecars.NanoCPUs, memory + sidecars.MemoryBytes
}
