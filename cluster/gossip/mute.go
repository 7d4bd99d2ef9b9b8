package gossip

import (
	"context"
	"slices"
	"sync/atomic"

	"shoal/internal/api"
	"shoal/internal/notify"
)

// Muter stops new connections to the tasks of nodes that this one cannot reach. A
// node that returns stays muted until the managers declare it READY: only then is
// their information about its tasks correct again.
type Muter struct {
	hosts  *Gossip
	mute   func(nodeID string, yes bool)
	state  atomic.Pointer[api.NodeState]
	served notify.Chan
}

// NewMuter returns a Muter. mute changes whether this node sends new connections to
// another node's tasks; only Run calls it.
func NewMuter(hosts *Gossip, mute func(nodeID string, yes bool)) *Muter {
	return &Muter{hosts: hosts, mute: mute, served: notify.NewChan()}
}

// Set tells the Muter which state new connections follow.
func (m *Muter) Set(s *api.NodeState) {
	m.state.Store(s)
	m.served.Notify()
}

// Run mutes nodes until ctx ends. Muted nodes then stay muted: the next run
// determines itself which nodes are reachable.
func (m *Muter) Run(ctx context.Context) error {
	news, stop := m.hosts.Watch()
	defer stop()
	muted := map[string]bool{} // all nodes whose reachability was determined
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

// update calls mute for every node whose setting changes. muted has the current
// settings.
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
		case h.Reachability == Unknown, s != nil && s.Peers[id].Down: // no change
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

// hasStayingBackend reports whether a node has backends that the managers leave in place while it is
// DOWN. Its host may answer although they do not run, as without its engine.
func hasStayingBackend(s *api.NodeState, nodeID string) bool {
	for _, e := range s.Endpoints {
		if slices.ContainsFunc(e.Backends, func(b api.Backend) bool { return b.Stay && b.NodeID == nodeID }) {
			return true
		}
	}
	return false
}
