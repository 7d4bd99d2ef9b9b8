package remote

import (
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/store"
	"shoal/internal/api"
)

// zoneTurns decides on the leader which node gets an image into its zone. The others there wait, and
// get it from that node. A new leader begins anew. The zero value is ready.
type zoneTurns struct {
	mu sync.Mutex
	of map[zoneKey]string // the task for which a node has the turn, by ID
}

// zoneKey identifies the nodes that need the same image in the same zone.
type zoneKey struct {
	zone, ids string
	platform  swarm.Platform
}

// mark marks the sources that are in another zone than a node, and for whom it should wait.
func (z *zoneTurns) mark(v *store.View, nodeID, name string, ids []string, sources []api.ImageSource) {
	node, ok := v.Nodes.Get(nodeID)
	if !ok || node.Zone() == "" {
		return
	}
	key := zoneKey{node.Zone(), strings.Join(ids, " "), node.Description.Platform}
	after := ""
	if first := z.first(v, key, waitingTask(v, nodeID, name, ids), sources); first != nil && first.ID != nodeID {
		after = first.Description.Hostname
	}
	for i := range sources {
		if n, ok := v.Nodes.Get(sources[i].NodeID); ok && n.Zone() != key.zone {
			sources[i].Far, sources[i].After = true, after
		}
	}
}

// first returns the node that has the turn; if none has, that of a task, which may be "". A turn ends
// when its task has the image or has failed, or its node is down.
func (z *zoneTurns) first(v *store.View, key zoneKey, taskID string, sources []api.ImageSource) *api.Node {
	z.mu.Lock()
	defer z.mu.Unlock()
	maps.DeleteFunc(z.of, func(_ zoneKey, id string) bool { return preparingNode(v, id) == nil })
	n := preparingNode(v, z.of[key])
	if n != nil && n.Zone() == key.zone && !slices.ContainsFunc(sources, func(s api.ImageSource) bool { return s.NodeID == n.ID }) {
		return n
	}
	if z.of == nil {
		z.of = map[zoneKey]string{}
	}
	z.of[key] = taskID
	return preparingNode(v, taskID)
}

// preparingNode returns the node of a task that is wanted and has no container yet; nil for other tasks,
// and if the node is down.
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

// waitingTask returns a task for which a node needs an image now, or "".
func waitingTask(v *store.View, nodeID, name string, ids []string) string {
	for t := range v.Tasks.By(store.ByNode, nodeID) {
		r, ok := v.Revisions.Get(t.Revision)
		if ok && preparingNode(v, t.ID) != nil && (slices.Equal(r.Images.IDs, ids) || slices.Contains(api.ImagesOf(&r.Spec), name)) {
			return t.ID
		}
	}
	return ""
}
