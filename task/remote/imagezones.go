package remote

import (
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// zoneTurns runs on the leader and decides which node downloads an image into its zone. The other nodes in
// the zone wait, and then download the image from that node. The state is lost when the leader changes. The
// zero value is ready to use.
type zoneTurns struct {
	mu sync.Mutex
	of map[zoneKey]string // ID of the task whose node downloads the image for the zone
}

// zoneKey identifies the nodes that need the same image in the same zone.
type zoneKey struct {
	zone, ids string
	platform  swarm.Platform
}

// mark flags the image sources that are in a different zone than the requesting node, and records which node
// in its own zone the requesting node should wait for. copying lists the nodes that are downloading a spare
// copy of the image.
func (z *zoneTurns) mark(v *store.View, nodeID, name string, ids []string, sources []api.ImageSource, copying ...string) {
	node, ok := v.Nodes.Get(nodeID)
	if !ok || node.Zone() == "" {
		return
	}
	key := zoneKey{node.Zone(), strings.Join(ids, " "), node.Description.Platform}
	after := ""
	if first := z.first(v, key, waitingTask(v, nodeID, name, ids), sources, copying); first != nil && first.ID != nodeID {
		after = first.Description.Hostname
	}
	for i := range sources {
		if n, ok := v.Nodes.Get(sources[i].NodeID); ok && n.Zone() != key.zone {
			sources[i].Far, sources[i].After = true, after
		}
	}
}

// first returns the node that downloads the image into the zone. If no node has been chosen yet, it returns a
// node that is downloading a spare copy, or else chooses the node of taskID, which may be "". A node stays
// chosen until its task has the image or has failed, or until the node is down.
func (z *zoneTurns) first(v *store.View, key zoneKey, taskID string, sources []api.ImageSource, copying []string) *api.Node {
	z.mu.Lock()
	defer z.mu.Unlock()
	maps.DeleteFunc(z.of, func(_ zoneKey, id string) bool { return preparingNode(v, id) == nil })
	isGetting := func(n *api.Node) bool {
		return n.Zone() == key.zone && !slices.ContainsFunc(sources, func(s api.ImageSource) bool { return s.NodeID == n.ID })
	}
	if n := preparingNode(v, z.of[key]); n != nil && isGetting(n) {
		return n
	}
	for _, id := range copying {
		if n, ok := v.Nodes.Get(id); ok && n.Status.State != swarm.NodeStateDown && n.Description.Platform == key.platform && isGetting(n) {
			return n
		}
	}
	if z.of == nil {
		z.of = map[zoneKey]string{}
	}
	z.of[key] = taskID
	return preparingNode(v, taskID)
}

// preparingNode returns the node of a task that should run and has no container yet. It returns nil for all
// other tasks, and if the node is down.
func preparingNode(v *store.View, taskID string) *api.Node {
	t, ok := v.Tasks.Get(taskID)
	if !ok || !api.Before(t.Status.State, swarm.TaskStateReady) || !api.Before(t.DesiredState, swarm.TaskStateShutdown) {
		return nil
	}
	if n, ok := v.Nodes.Get(t.NodeID); ok && n.Status.State != swarm.NodeStateDown {
		return n
	}
	return nil
}

// waitingTask returns the ID of a task on the node that is waiting for the image, or "" if there is none.
func waitingTask(v *store.View, nodeID, name string, ids []string) string {
	for t := range v.Tasks.By(store.ByNode, nodeID) {
		r, ok := v.Revisions.Get(t.Revision)
		if ok && preparingNode(v, t.ID) != nil && (slices.Equal(r.Images.IDs, ids) || slices.Contains(api.ImagesOf(&r.Spec), name)) {
			return t.ID
		}
	}
	return ""
}
