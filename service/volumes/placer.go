package volumes

import (
	"cmp"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// Placer chooses the nodes that get a volume's data: a new home node, or the nodes for volume replicas.
type Placer struct {
	view    *store.View
	nodes   NodeView
	volumes []*Use
	room    Room           // the zero value refuses no node
	load    map[string]int // the number of volumes and volume replicas on each node; nil until loads is called
}

// Candidates returns the active nodes other than the group's home node, best first. It prefers nodes where
// the group's services may run, then nodes that were not too full for its replicas, then nodes with the other volumes of
// these services, then nodes with a replica of the group, and then nodes that store the fewest volumes.
func (pl *Placer) Candidates(g Group) []*api.Node {
	load := pl.loads()
	var nodes []*api.Node
	penalty, suitable := map[string]int{}, pl.nodes.suitable(g)
	hasOtherVolume := map[string]bool{}
	for _, u := range g {
		for _, other := range u.with {
			hasOtherVolume[other.Home] = true
		}
	}
	for n := range pl.view.Nodes.All() {
		if n.ID == g[0].Home || !pl.nodes.Up(n.ID) || n.Spec.Availability != swarm.NodeAvailabilityActive {
			continue
		}
		nodes = append(nodes, n)
		if !suitable(n) {
			penalty[n.ID] += 8
		}
		if g.hasNoRoomOn(n.ID) {
			penalty[n.ID] += 4
		}
		if !hasOtherVolume[n.ID] {
			penalty[n.ID] += 2
		}
		if _, has := g[0].CopyOn(n.ID); !has {
			penalty[n.ID]++
		}
	}
	slices.SortStableFunc(nodes, func(a, b *api.Node) int {
		return cmp.Or(cmp.Compare(penalty[a.ID], penalty[b.ID]), cmp.Compare(load[a.ID], load[b.ID]))
	})
	return nodes
}

// loads returns the number of volumes and volume replicas on each node.
func (pl *Placer) loads() map[string]int {
	if pl.load == nil {
		pl.load = map[string]int{}
		for _, u := range pl.volumes {
			pl.load[u.Home]++
			for _, c := range u.Copies {
				pl.load[c.NodeID]++
			}
		}
	}
	return pl.load
}
