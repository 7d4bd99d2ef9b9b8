package imagecopies

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// wantedCopies is how many nodes of each platform should have a copy of an image.
const wantedCopies = 2

// enoughFree is the amount of free disk space, in bytes, that is always sufficient. An image copy must leave
// either this much or a tenth of the node's disk free.
const enoughFree = 10 << 30

// coverage describes how well a needed image is replicated across nodes.
type coverage struct {
	// holders are all nodes that have the image. keepers are the few holders that the leader relies on and
	// therefore checks regularly.
	holders, keepers []*nodeState
	// candidates are the nodes that could run the image, do not have it, and belong to a platform with too
	// few copies.
	candidates []candidate
	// lost is true if the service cannot get its image from any node.
	lost bool
	// runnable is true if an active node could run the service, provided that it had the image.
	runnable bool
}

// candidate is a node that could receive a copy of an image.
type candidate struct {
	*nodeState
	obstacle string // why the node cannot receive a copy now; "" if it can
}

func (c coverage) isShort() bool { return c.lost || len(c.candidates) > 0 }

func (n *nodeState) platform() string { return platformName(n.Description.Platform) }

func (n *nodeState) name() string { return cmp.Or(n.Spec.Name, n.Description.Hostname, n.ID) }

func (n *nodeState) has(id string) bool {
	_, ok := n.inventory.Held[id]
	return ok
}

// isKeeping reports whether the node has an image in its content store, or has been asked to put it there.
func (n *nodeState) isKeeping(id string) bool {
	return n.inventory.Held[id].Stored || slices.Contains(n.keeps, id)
}

// countingNodes returns the nodes whose image inventory is taken into account, sorted by ID.
func (s *state) countingNodes(now time.Time) (nodes []*nodeState) {
	for _, id := range slices.Sorted(maps.Keys(s.nodes)) {
		if n := s.nodes[id]; n.counts(now) && n.answered > 0 {
			nodes = append(nodes, n)
		}
	}
	return nodes
}

// knownImages returns information about each of the given image IDs that at least one of the nodes has, keyed by ID.
func knownImages(ids []string, nodes []*nodeState) map[string]api.HeldImage {
	known := map[string]api.HeldImage{}
	for _, n := range nodes {
		for _, id := range ids {
			if held, ok := n.inventory.Held[id]; ok && known[id].Size == 0 {
				held.Platform = cmp.Or(held.Platform, n.platform())
				known[id] = held
			}
		}
	}
	return known
}

// cover computes how well a needed image is replicated. It counts each platform separately, because each
// platform has its own image.
func cover(wanted need, nodes []*nodeState) (c coverage) {
	known := knownImages(wanted.ids, nodes)
	copies := map[string]int{} // number of copies per platform
	var others []candidate
	allowed, usable := false, false
	// The nodes that already keep the image stay its keepers, so that no further node stores it.
	nodes = slices.Clone(nodes)
	slices.SortStableFunc(nodes, func(a, b *nodeState) int {
		return trueFirst(slices.ContainsFunc(wanted.ids, a.isKeeping), slices.ContainsFunc(wanted.ids, b.isKeeping))
	})
	for _, n := range nodes {
		if slices.ContainsFunc(wanted.ids, n.has) {
			c.holders = append(c.holders, n)
		}
		if !wanted.allows(n.Node) {
			continue
		}
		allowed = true
		c.runnable = c.runnable || n.isAvailable() && n.Spec.Availability == swarm.NodeAvailabilityActive
		fitting := slices.DeleteFunc(slices.Clone(wanted.ids), func(id string) bool {
			image, ok := known[id]
			return !ok || !api.ImageRunsOn(image.Platform, n.platform())
		})
		usable = usable || len(fitting) > 0
		switch {
		case slices.ContainsFunc(fitting, n.has):
			copies[n.platform()]++
			if copies[n.platform()] <= wantedCopies {
				c.keepers = append(c.keepers, n)
			}
		case len(fitting) > 0 && n.isAvailable() && !n.Metered():
			others = append(others, candidate{n, obstacle(n, known[fitting[0]].Size)})
		}
	}
	c.candidates = slices.DeleteFunc(others, func(n candidate) bool { return copies[n.platform()] >= wantedCopies })
	c.lost = len(known) == 0 || allowed && !usable && len(known) < len(wanted.ids)
	if len(c.keepers) == 0 {
		c.keepers = c.holders[:min(len(c.holders), wantedCopies)]
	}
	return c
}

// obstacle returns the reason why a node cannot receive an image of the given size, or "" if it can.
func obstacle(n *nodeState, size uint64) string {
	store := n.inventory.Store
	if store == nil {
		return "has not described its image store yet"
	}
	disk := store.Disk
	needed := 2 * size // The engine unpacks the archive before it stores the layers, so it temporarily needs twice the size.
	reserve := min((disk.Used+disk.Free)/10, enoughFree)
	if disk.Size > 0 && disk.Free < needed+reserve {
		return "has too little free disk space"
	}
	return ""
}
