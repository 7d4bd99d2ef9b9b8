package rpc

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sync"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// Managers is a node's list of managers, with their addresses and the last known leader. A worker uses this
// list to find the leader.
type Managers struct {
	own api.NodeAddrs // own holds this node's addresses.

	mu        sync.Mutex
	addrs     map[string]string // by node ID
	announced map[string]string // announced holds the addresses that managers have announced for themselves since the last Update.
	former    []string          // former holds the IDs of the nodes that Update has dropped from the list, oldest first.
	leader    string
	turn      int // turn is the position in the list of the next manager to try while the leader is unknown.
}

// maxFormer is the number of former managers that a node remembers.
const maxFormer = 64

// NewManagers returns a list with the managers that were saved last.
func NewManagers(managers []swarm.Peer) *Managers {
	b := &Managers{addrs: map[string]string{}, announced: map[string]string{}}
	for _, p := range managers {
		b.addrs[p.NodeID] = p.Addr
	}
	return b
}

// For sets this node's own addresses on a new manager list, so that the list stores manager addresses in the
// same IP version as this node's.
func (b *Managers) For(own api.NodeAddrs) *Managers {
	b.own = own
	return b
}

// WithFormer sets the former managers that were saved last on a new manager list.
func (b *Managers) WithFormer(nodeIDs []string) *Managers {
	b.former = slices.Clone(nodeIDs)
	return b
}

// Former returns the IDs of the nodes that this node knew as managers and that were demoted or removed since.
func (b *Managers) Former() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.former)
}

// avoids reports whether an address uses an IP version that this node may not have.
func (b *Managers) avoids(addr string) bool {
	at, _ := netip.ParseAddrPort(addr)
	return b.own.Avoids(at)
}

// Update replaces the list with the managers in a node state from the leader. It remembers the managers that it drops.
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
	for _, id := range slices.Sorted(maps.Keys(b.addrs)) {
		if !slices.Contains(b.former, id) {
			b.former = append(b.former, id)
		}
	}
	b.former = slices.DeleteFunc(b.former, func(id string) bool {
		_, isManager := next[id]
		return isManager
	})
	b.former = b.former[max(0, len(b.former)-maxFormer):]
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

// peer returns a manager with its effective address. An address that the manager announced itself takes precedence.
func (b *Managers) peer(id string) swarm.Peer {
	return swarm.Peer{NodeID: id, Addr: cmp.Or(b.announced[id], b.addrs[id])}
}

// Moved records the leader and its address, as reported by another manager.
func (b *Managers) Moved(nodeID, addr string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.leader = nodeID
	if known, ok := b.addrs[nodeID]; !ok || b.avoids(known) || !b.avoids(addr) {
		b.addrs[nodeID] = addr
	}
}

// Announced records the leader and its address, as reported by the leader itself. All other sources are
// ignored until the leader has sent a state or cannot be reached at that address. The reason is that gossip
// and other managers may still have the address of an old manager that the leader has replaced and whose node
// ID it has taken over.
func (b *Managers) Announced(nodeID, addr string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.leader, b.announced[nodeID] = nodeID, addr
	if _, ok := b.addrs[nodeID]; !ok {
		b.addrs[nodeID] = addr
	}
}

// failed records that a connection to a manager's address failed. If the manager had announced that address
// itself, the announcement is dropped and the other address sources apply again. A manager that is still
// running at that address will announce it again.
func (b *Managers) failed(nodeID, addr string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.announced[nodeID] == addr {
		delete(b.announced, nodeID)
	}
}

// next returns the next manager to try. It returns the known leader once, and then each manager in turn until
// a manager names the leader again. The result announced reports whether the manager announced its address
// itself.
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

// Resolver returns a function that looks up the address of another manager. The function first checks gossip,
// which is the first to learn of an address change, then the store, which a worker does not have, and then
// the manager list.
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
