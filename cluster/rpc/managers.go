package rpc

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sync"

	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster"
	"shoal/cluster/store"
	"shoal/internal/api"
)

// Managers is a node's list of managers: their addresses, and the last known
// leader. A worker finds the leader with it.
type Managers struct {
	own api.NodeAddrs // of this node

	mu        sync.Mutex
	addrs     map[string]string // by node ID
	announced map[string]string // where managers have said themselves that they are, since the last Update
	leader    string
	turn      int // the next to ask while the leader is unknown
}

// NewManagers returns a list with the managers that were saved last.
func NewManagers(managers []swarm.Peer) *Managers {
	b := &Managers{addrs: map[string]string{}, announced: map[string]string{}}
	for _, p := range managers {
		b.addrs[p.NodeID] = p.Addr
	}
	return b
}

// For makes a new list that of a node with these addresses: it keeps those of managers in the same IP version.
func (b *Managers) For(own api.NodeAddrs) *Managers {
	b.own = own
	return b
}

// avoids reports whether this node may lack the IP version of an address.
func (b *Managers) avoids(addr string) bool {
	at, _ := netip.ParseAddrPort(addr)
	return b.own.Avoids(at)
}

// Update replaces the list by the managers of a state.
func (b *Managers) Update(self *api.Node, peers map[string]api.Peer) {
	next := map[string]string{}
	for id, p := range peers {
		if !p.Manager {
			continue
		}
		if next[id] = p.Addr; b.avoids(p.Addr) {
			next[id] = b.own.PortOf(p.Addrs()).String()
		}
	}
	if self.Role == swarm.NodeRoleManager {
		next[self.ID] = self.Addr
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.addrs = next
	clear(b.announced)
}

// List returns the managers in order of node ID.
func (b *Managers) List() []swarm.Peer {
	b.mu.Lock()
	defer b.mu.Unlock()
	var out []swarm.Peer
	for _, id := range slices.Sorted(maps.Keys(b.addrs)) {
		out = append(out, b.peer(id))
	}
	return out
}

// Addr returns a manager's address.
func (b *Managers) Addr(nodeID string) (string, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	_, ok := b.addrs[nodeID]
	return b.peer(nodeID).Addr, ok
}

// peer returns a manager with the address that counts.
func (b *Managers) peer(id string) swarm.Peer {
	return swarm.Peer{NodeID: id, Addr: cmp.Or(b.announced[id], b.addrs[id])}
}

// Moved records the leader and its address, as another manager knows them.
func (b *Managers) Moved(nodeID, addr string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.leader = nodeID
	if known, ok := b.addrs[nodeID]; !ok || b.avoids(known) || !b.avoids(addr) {
		b.addrs[nodeID] = addr
	}
}

// Announced records the leader and its address, as it says itself. Until it has sent a state, or
// cannot be reached there, no other source counts: gossip and other managers may still know the
// manager that this one has replaced, and whose node ID it has.
func (b *Managers) Announced(nodeID, addr string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.leader, b.announced[nodeID] = nodeID, addr
	if _, ok := b.addrs[nodeID]; !ok {
		b.addrs[nodeID] = addr
	}
}

// failed records that no connection to a manager's address was possible. If only the manager
// itself has named it, the other sources count again. A manager that still works there says so
// again.
func (b *Managers) failed(nodeID, addr string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.announced[nodeID] == addr {
		delete(b.announced, nodeID)
	}
}

// next returns the next manager to ask: the known leader once, then one after the
// other until one names the leader again. announced reports whether the manager has said itself
// where it is.
func (b *Managers) next() (p swarm.Peer, announced, ok bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	id := b.leader
	b.leader = ""
	if _, ok := b.addrs[id]; !ok {
		ids := slices.Sorted(maps.Keys(b.addrs))
		if len(ids) == 0 {
			return swarm.Peer{}, false, false
		}
		b.turn = (b.turn + 1) % len(ids)
		id = ids[b.turn]
	}
	return b.peer(id), b.announced[id] != "", true
}

// Resolver returns where another manager listens: from gossip, which learns of a
// move first, then from the state, which a worker does not have, then from the
// list.
func Resolver(hosts Hosts, s *store.Store, managers *Managers) cluster.Resolver {
	return func(nodeID string) (string, error) {
		if addr, ok := hosts.Addr(nodeID); ok {
			return addr, nil
		}
		if s != nil {
			if n, ok := s.View().Nodes.Get(nodeID); ok && n.Addr != "" {
				return n.Addr, nil
			}
		}
		if addr, ok := managers.Addr(nodeID); ok {
			return addr, nil
		}
		return "", fmt.Errorf("no address is known for node %s", nodeID)
	}
}
