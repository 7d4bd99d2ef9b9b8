package volumes

import (
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// PointDestination returns the node to which a part of a restore point moves when its node is drained, or the reason
// why it cannot move. The part follows its volume, because a rollback restores the volume on the node that has the part.
func PointDestination(v *store.View, p *api.RestorePoint, part api.PointVolume) (nodeID, obstacle string) {
	nodes := NodeView{v}
	nodeID = homeForPart(v, p, part)
	switch {
	case !nodes.Up(part.NodeID):
		return "", nodes.WhyUnavailable(part.NodeID)
	case nodeID == "":
		return "", "no other node is ready and active"
	case nodeID == part.NodeID:
		return "", "volume " + part.Name + " stays on the node"
	case !nodes.Up(nodeID):
		return "", nodes.WhyUnavailable(nodeID)
	}
	for _, id := range []string{part.NodeID, nodeID} {
		if !nodes.get(id).Supports(api.Version07) {
			return "", "node " + nodes.Name(id) + " runs a version of shoal that cannot move restore points"
		}
	}
	return nodeID, ""
}

// homeForPart returns the home node of a part's volume. The leader forgets an empty volume that no service mounts. The
// part of such a volume joins the point's other volumes, or else goes to any active node.
func homeForPart(v *store.View, p *api.RestorePoint, part api.PointVolume) string {
	for _, other := range slices.Concat([]api.PointVolume{part}, p.Volumes) {
		if vol, exists := v.Volumes.One(store.ByName, other.Name); exists && vol.Home != "" {
			return vol.Home
		}
	}
	for n := range v.Nodes.All() {
		if n.ID != part.NodeID && n.Status.State == swarm.NodeStateReady && n.Spec.Availability == swarm.NodeAvailabilityActive {
			return n.ID
		}
	}
	return ""
}
