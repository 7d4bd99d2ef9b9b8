package imagecopies

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/rules/scheduler"
)

// copiesAtOnce is the maximum number of concurrent image copies in the whole cluster. A node can send images
// to three nodes at a time, so a slot always remains for tasks that need an image.
const copiesAtOnce = 2

// outcome is the replication status of a needed image at one point in time.
type outcome struct {
	need
	coverage
	// surveyed is false while some nodes have not responded yet. The coverage may then be too low, so no
	// action is taken on it.
	surveyed bool
}

// evaluate returns the replication status of each needed image. When an image first has too few copies, it
// starts a query of all nodes, because tasks may have brought the image to other nodes since they were last
// queried.
func (s *state) evaluate(needs []need, now time.Time) []outcome {
	nodes := s.countingNodes(now)
	outcomes := make([]outcome, len(needs))
	short, holders := map[string]bool{}, map[string]int{}
	for i, n := range needs {
		outcomes[i] = outcome{need: n, coverage: cover(n, nodes)}
		short[n.key] = short[n.key] || outcomes[i].isShort()
		holders[n.key] = len(outcomes[i].holders)
	}
	surveyed := map[string]bool{}
	for key, image := range s.images {
		switch {
		case !short[key]:
			image.shortSince, image.retryAt = time.Time{}, time.Time{}
			image.attempts, image.failures, image.lastError = 0, nil, ""
		case image.shortSince.IsZero():
			image.shortSince = now
			if image.surveyRound < s.round-1 {
				s.survey(image, now)
			}
		case holders[key] < image.holders:
			s.survey(image, now)
		}
		image.holders = holders[key]
		surveyed[key] = s.isSurveyed(image, now)
	}
	for i := range outcomes {
		outcomes[i].surveyed = surveyed[outcomes[i].key]
	}
	return outcomes
}

// order is an instruction to copy an image to a node.
type order struct {
	api.ImageCopy
	node *nodeState
}

// planCopies returns the image copies to start now, and records them as in progress. Each image is copied to
// only one node at a time.
func (s *state) planCopies(v *store.View, outcomes []outcome, now time.Time) (orders []order) {
	for _, o := range outcomes {
		if len(s.copying) >= copiesAtOnce {
			break
		}
		hasSource := slices.ContainsFunc(o.holders, (*nodeState).isAvailable)
		if !o.surveyed || !hasSource || now.Before(s.images[o.key].retryAt) || s.targetOf(o.key) != "" {
			continue
		}
		target := s.choose(v, o)
		if target == nil {
			continue
		}
		s.copying[target.ID] = o.key
		orders = append(orders, order{api.ImageCopy{Name: o.name, IDs: o.ids}, target})
	}
	return orders
}

// targetOf returns the ID of the node that is currently receiving a copy of an image, or "" if no node is.
func (s *state) targetOf(key string) string {
	for nodeID, copying := range s.copying {
		if copying == key {
			return nodeID
		}
	}
	return ""
}

// choose returns the best node to receive a copy of an image, or nil if no node can receive one now.
func (s *state) choose(v *store.View, o outcome) *nodeState {
	free := slices.DeleteFunc(slices.Clone(o.candidates), func(n candidate) bool { return n.obstacle != "" })
	if len(free) == 0 {
		return nil
	}
	hasTask := nodesWithTasks(v, o.need)
	zones := map[string]bool{}
	for _, n := range o.keepers {
		zones[n.Zone()] = true
	}
	failures := s.images[o.key].failures
	best := slices.MinFunc(free, func(a, b candidate) int {
		return cmp.Or(
			cmp.Compare(failures[a.ID], failures[b.ID]),
			trueFirst(hasTask[a.ID], hasTask[b.ID]), // Prefer a node with a task, because it needs the image anyway.
			trueFirst(a.Spec.Availability == swarm.NodeAvailabilityActive, b.Spec.Availability == swarm.NodeAvailabilityActive),
			trueFirst(!zones[a.Zone()], !zones[b.Zone()]), // Prefer another zone, so that the image survives the loss of a site.
			trueFirst(a.RemoveAfter() == 0, b.RemoveAfter() == 0),
			trueFirst(s.copying[a.ID] == "", s.copying[b.ID] == ""),
			cmp.Compare(b.inventory.Store.Disk.Free, a.inventory.Store.Disk.Free),
		)
	})
	if s.copying[best.ID] != "" {
		return nil // The best node is busy with another copy, and waiting for it is better than using a worse node.
	}
	return best.nodeState
}

func trueFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}

// nodesWithTasks returns the IDs of the nodes that are assigned a task that uses the image.
func nodesWithTasks(v *store.View, n need) map[string]bool {
	nodes := map[string]bool{}
	if n.current == nil {
		return nodes
	}
	for t := range v.Tasks.By(store.ByService, n.current.ServiceID) {
		if r, ok := v.Revisions.Get(t.Revision); ok && scheduler.Wanted(t) && slices.Equal(r.Images.IDs, n.ids) {
			nodes[t.NodeID] = true
		}
	}
	return nodes
}

// obsoleteCopies returns the IDs of the nodes whose image copy in progress is no longer needed.
func (s *state) obsoleteCopies(outcomes []outcome, now time.Time) []string {
	useless := maps.Clone(s.copying)
	for _, o := range outcomes {
		maps.DeleteFunc(useless, func(nodeID, key string) bool {
			n := s.nodes[nodeID]
			return key == o.key && n != nil && n.counts(now) && o.allows(n.Node) && !n.Metered()
		})
	}
	return slices.Sorted(maps.Keys(useless))
}
