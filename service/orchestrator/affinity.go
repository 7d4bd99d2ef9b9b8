package orchestrator

import (
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/rules/scheduler"
)

// addAffinity adds api.ApartLabel and api.NearLabel to a request. It reads the service instead of the task's revision,
// because a change of these labels creates no revision.
func addAffinity(v *store.View, s *api.Service, q *scheduler.Request) {
	if target := NearTarget(v, s); target != nil {
		q.Near = target.ID
	}
	services := v.ApartGroupOf(s)
	if len(services) == 0 {
		return
	}
	apart := &scheduler.Apart{Group: s.Spec.Labels[api.ApartLabel], Reserved: map[string]string{}}
	for _, peer := range services {
		apart.Services = append(apart.Services, scheduler.Peer{ID: peer.ID, Name: peer.Spec.Name})
		if IsReplaced(peer) {
			continue
		}
		for slot := 1; slot <= min(api.Replicas(peer.Spec.Mode), v.Nodes.Len()); slot++ {
			if nodeID := nodeWithData(v, peer, slot); nodeID != "" {
				apart.Reserved[nodeID] = api.SlotName(peer.Spec.Name, &api.Task{Slot: slot})
			}
		}
	}
	q.KeepApart(apart)
}

// nodeWithData returns the ID of the node to which its data ties a replica, or "" if there is none.
func nodeWithData(v *store.View, s *api.Service, slot int) string {
	switch pin := pinOf(v, s, &s.Spec, slot); {
	case pin.nodeID != "":
		return pin.nodeID
	case len(pin.nodeIDs) > 0:
		return pin.nodeIDs[0]
	}
	return HeldOn(v, &api.Task{ServiceID: s.ID, Slot: slot})
}

// NearTarget returns the service that a service's api.NearLabel names, or nil. It finds only services of the same stack,
// so the label does not reveal where the services of other users run.
func NearTarget(v *store.View, s *api.Service) *api.Service {
	name := s.Spec.Labels[api.NearLabel]
	if name == "" {
		return nil
	}
	stack := StackOf(v, s.Spec.Labels)
	for _, candidate := range []string{stack + "_" + name, name} {
		if target, ok := v.Services.One(store.ByName, candidate); ok && target.Spec.Labels[api.StackLabel] == stack {
			return target
		}
	}
	return nil
}

const (
	// nearTimeout is how long a new service waits for the service that it wants to be near. A deployment creates its
	// services in any order.
	nearTimeout = 10 * time.Second
	nearRetry   = 200 * time.Millisecond
)

// awaitsNearTarget reports whether a new service gets no nodes yet, because the service that it prefers has none.
func (t *leaderState) awaitsNearTarget(v *store.View, s *api.Service, now time.Time) bool {
	if s.Spec.Labels[api.NearLabel] == "" || now.Sub(s.CreatedAt).Abs() >= nearTimeout {
		return false
	}
	target := NearTarget(v, s)
	return target == nil || !t.nodes.HasTasks(target.ID)
}

// nodeOfMember returns the node on which a member of an anti-affinity group already runs, if that node also accepts the
// member's new task. So an update needs no spare node, even with start-first.
func (pl *placer) nodeOfMember(t *task) string {
	q := pl.pass.Request()
	if q.Apart == nil {
		return ""
	}
	for _, other := range t.slot.wanted() {
		if !other.over() && q.Avoid[other.NodeID] == 0 && pl.term.nodes.AcceptsSameMember(q, other.NodeID) {
			return other.NodeID
		}
	}
	return ""
}

// placeOnOwnNode places a task on a node that belongs to its slot, regardless of the anti-affinity group.
func (pl *placer) placeOnOwnNode(t *task, nodeID string) ([]swarm.GenericResource, error) {
	bound := api.Clone(t.Task)
	bound.Home = nodeID
	return pl.term.nodes.Pass(pl.pass.Request().WithoutApart()).PlaceOn(bound)
}
