package gossip

import (
	"context"
	"slices"
	"sync/atomic"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
)

// Muter stops new connections to the tasks on nodes that this node cannot reach. Such nodes are called muted.
// A node that comes back stays muted until the managers mark it READY, because only then is the managers'
// information about its tasks correct again.
type Muter struct {
	hosts  *Gossip
	mute   func(nodeID string, yes bool)
	state  atomic.Pointer[api.NodeState]
	served notify.Chan
}

// NewMuter returns a Muter. The mute function controls whether this node sends new connections to another
// node's tasks. Only Run calls that function.
func NewMuter(hosts *Gossip, mute func(nodeID string, yes bool)) *Muter {
	return &Muter{hosts: hosts, mute: mute, served: notify.NewChan()}
}

// Set gives the Muter the state from the managers that is currently used to route new connections.
func (m *Muter) Set(s *api.NodeState) {
	m.state.Store(s)
	m.served.Notify()
}

// Run stops and resumes new connections to other nodes' tasks as the reachability of those nodes changes,
// until ctx is canceled. Muted nodes stay muted when Run returns. The daemon's next run determines again
// which nodes are reachable.
func (m *Muter) Run(ctx context.Context) error {
	news, stop := m.hosts.Watch()
	defer stop()
	muted := map[string]bool{} // has an entry for every node whose reachability has been determined
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-news:
		case <-m.served:
		}
		m.update(muted, m.hosts.Members())
	}
}

// update calls the mute function for every node whose tasks must stop receiving new connections (muted) or
// may receive them again (unmuted). The muted map holds the current setting of each node.
func (m *Muter) update(muted map[string]bool, hosts map[string]Member) {
	set := func(id string, yes bool) {
		if was, told := muted[id]; !told || was != yes {
			muted[id] = yes
			m.mute(id, yes)
		}
	}
	s := m.state.Load()
	for id, h := range hosts {
		switch {
		case h.Reachability == Unreachable, s != nil && s.Peers[id].Down && hasStayingBackend(s, id):
			set(id, true)
		// Do not change whether this node sends new connections to the other node's tasks.
		case h.Reachability == Unknown, s != nil && s.Peers[id].Down:
		default:
			set(id, false)
		}
	}
	for id := range muted {
		if _, ok := hosts[id]; !ok { // the node was removed
			set(id, false)
			delete(muted, id)
		}
	}
}

// hasStayingBackend reports whether a node has tasks that the managers keep as load balancer backends even
// while the node is DOWN. The node's host may answer even though these tasks are not running, for example
// when its container engine is unavailable.
func hasStayingBackend(s *api.NodeState, nodeID string) bool {
	for _, e := range s.Endpoints {
		if slices.ContainsFunc(e.Backends, func(b api.Backend) bool { return b.Stay && b.NodeID == nodeID }) {
			return true
		}
	}
	return false
}
