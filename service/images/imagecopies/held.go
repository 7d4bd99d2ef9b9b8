package imagecopies

import (
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// holdings says which nodes the images depended on in one pass.
type holdings struct {
	byNode map[string][]api.HeldData
	// isDrained has the nodes that the pass has seen as drained.
	isDrained map[string]bool
}

// HeldBy returns the images that only a node has. For a drained node, it also returns those that other nodes have yet to get.
func (c *Controller) HeldBy(n *api.Node) []api.HeldData {
	found := c.holdings.Load()
	var held []api.HeldData
	if found != nil {
		held = slices.Clone(found.byNode[n.ID])
	}
	isOutdated := found == nil || isDrained(n) && !found.isDrained[n.ID]
	if isOutdated && len(Needed(c.store.View())) > 0 {
		held = append(held, api.HeldData{Kind: api.HeldBuiltImage, Description: "the images that are in no registry"})
	}
	return held
}

func isDrained(n *api.Node) bool { return n.Spec.Availability == swarm.NodeAvailabilityDrain }

// holdings also considers the last inventory of nodes that are down, because such a node may return with a lost image.
func (s *state) holdings(outcomes []outcome) *holdings {
	h := &holdings{byNode: map[string][]api.HeldData{}, isDrained: map[string]bool{}}
	for id, n := range s.nodes {
		if isDrained(n.Node) {
			h.isDrained[id] = true
		}
		for _, o := range outcomes {
			if image, isHeld := s.heldBy(n, o); isHeld && !slices.Contains(h.byNode[id], image) {
				h.byNode[id] = append(h.byNode[id], image)
			}
		}
	}
	return h
}

func (s *state) heldBy(n *nodeState, o outcome) (image api.HeldData, isHeld bool) {
	mayHave := slices.ContainsFunc(o.ids, n.has) || !o.surveyed && isDrained(n.Node)
	if !mayHave {
		return image, false
	}
	isLast := slices.ContainsFunc(o.ids, n.has) && !slices.ContainsFunc(o.holders, func(other *nodeState) bool { return other != n })
	canCopy := !o.surveyed || n.isAvailable() && slices.ContainsFunc(o.candidates, func(c candidate) bool { return c.obstacle == "" })
	isBeingReplaced := isDrained(n.Node) && canCopy
	if !isLast && !isBeingReplaced {
		return image, false
	}
	image = api.HeldData{
		Kind:        api.HeldBuiltImage,
		Name:        o.name,
		Description: "image " + o.name,
		IsLastCopy:  isLast,
		Problem:     s.images[o.key].lastError,
	}
	switch {
	case canCopy:
	case !n.isAvailable():
		image.Obstacle = "node " + n.name() + " is not available"
	default:
		image.Obstacle = "it is in no registry, and no other node that may run service " + o.service + " can take it"
	}
	return image, true
}
