package session

import (
	"bytes"
	"net/netip"

	"github.com/docker/docker/api/types/swarm"
	"github.com/tidwall/btree"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/parse"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// State that several nodes need (peers, remote tasks and endpoints) is computed and encoded once for all
// nodes. The journal lists the changes as a sequence of rounds, and each session continues reading from its
// own position. A change therefore costs the leader one encoding, plus one copy for each node that needs the
// change.

// shared is the state that several nodes need, as of one view of the store.
type shared struct {
	peers *btree.Map[string, *item] // peers is keyed by node ID.
	// remotes is keyed by the network ID, a NUL byte, and the ID of the task or container attachment. Entries
	// that nodes need regardless of their networks are also stored under the empty network ID.
	remotes   *btree.Map[string, *item]
	endpoints endpoints
	// restricted is the set of networks with allow-from restrictions. On these networks, each remote task
	// entry includes the identity of its service.
	restricted map[string]bool
}

// advance returns the shared state as of the given store view, the changes relative to s, and the IDs of the
// tasks that are no longer load balancer backends.
func (s shared) advance(v *store.View, dirty []store.Dirty, all bool) (next shared, changes []change, left []string) {
	if all || s.peers == nil {
		return sharedOf(v), nil, nil
	}
	next = shared{peers: s.peers.Copy(), remotes: s.remotes.Copy()}
	var fresh []string
	next.restricted, fresh = restrictNetworks(s.restricted, v, dirty, false)
	next.endpoints, changes, left = s.endpoints.refresh(v, dirty, false, func(t *api.Task) *item { return s.remoteOf(t.ID, t) })
	seen := map[string]bool{}
	add := func(c *itemChange) {
		if c != nil {
			changes = append(changes, c)
		}
	}
	task := func(id string, old *api.Task) {
		if seen[id] {
			return
		}
		seen[id] = true
		was := s.remoteOf(id, old)
		var is *item
		if t, ok := v.Tasks.Get(id); ok {
			is = remoteOfTask(t, v, next.restricted)
			if next.endpoints.backend(t) == nil {
				is.finish(t, v, s.endpoints.backend(t), was)
			}
		}
		add(next.updateRemote(id, was, is))
	}
	for _, d := range dirty {
		switch d.Kind {
		case api.KindNode:
			add(next.updatePeer(v, d.ID))
		case api.KindTask:
			old, _ := d.Old.(*api.Task)
			task(d.ID, old)
		case api.KindContainerAttachment:
			var was, is *item
			if old, ok := d.Old.(*api.ContainerAttachment); ok {
				was, _ = s.remotes.Get(remoteKey(old.NetworkID, d.ID))
			}
			if a, ok := v.ContainerAttachments.Get(d.ID); ok {
				is = remoteOfAttachment(a)
			}
			add(next.updateRemote(d.ID, was, is))
		}
	}
	for _, id := range fresh {
		for t := range v.Tasks.By(store.ByNetwork, id) {
			task(t.ID, t)
		}
	}
	for _, id := range left { // These tasks are no longer backends, possibly because their service was removed.
		if t, ok := v.Tasks.Get(id); ok {
			task(id, t)
		}
	}
	return next, changes, left
}

// sharedOf computes the complete shared state from a view of the store.
func sharedOf(v *store.View) shared {
	s := shared{peers: new(btree.Map[string, *item]), remotes: new(btree.Map[string, *item])}
	for n := range v.Nodes.All() {
		s.peers.Set(n.ID, peerItem(n))
	}
	s.restricted, _ = restrictNetworks(nil, v, nil, true)
	s.endpoints, _, _ = endpoints{}.refresh(v, nil, true, noRemote)
	for t := range v.Tasks.All() {
		i := remoteOfTask(t, v, s.restricted)
		if s.endpoints.backend(t) == nil && i != nil {
			i.finish(t, v, s.endpoints.formerBackend(t, v), nil) // The task may have been serving traffic under a previous leader.
			// Record here that only a subset of the nodes knows this task, because the service may have no
			// other task that would cause this to be recorded.
			s.endpoints.markLarge(t.ServiceID, i.level)
		}
		s.setRemote(t.ID, i)
	}
	for a := range v.ContainerAttachments.All() {
		s.setRemote(a.ID, remoteOfAttachment(a))
	}
	return s
}

func (s shared) updatePeer(v *store.View, id string) *itemChange {
	was, _ := s.peers.Get(id)
	var is *item
	if n, ok := v.Nodes.Get(id); ok {
		is = peerItem(n)
	}
	if was == nil && is == nil || was != nil && is != nil && bytes.Equal(was.data, is.data) {
		return nil
	}
	c := newItemChange(was, is)
	if is == nil {
		s.peers.Delete(id)
		c.gone = encode(leaderFrame{PeerGone: id})
	} else {
		s.peers.Set(id, is)
	}
	return &c
}

func peerItem(n *api.Node) *item {
	p := api.Peer{
		NodeID:   n.ID,
		Hostname: n.Description.Hostname,
		Addr:     n.Addr,
		Manager:  n.Role == swarm.NodeRoleManager,
		Down:     isDownNode(n) && !n.ServesWithoutEngine(),
	}
	p.DataPath, _ = netip.ParseAddr(n.DataPath) // A node that has not reported its data path address has no tunnel yet.
	p.Second, p.WireGuard, p.Networkless = n.Second, n.WireGuard, n.NeverHasNetworks()
	if n.Conflicts.SharesAddress {
		p.SharesAddress = true
		p.WireGuard = api.WireGuard{Error: api.SharedAddress}
	}
	p.Underlay, p.Relay, p.Metered = n.AdvertisedUnderlay(), parse.IsTrue(n.Spec.Labels[api.RelayLabel]), n.Metered()
	return &item{to: audience{everywhere: true, except: n.ID}, data: encode(leaderFrame{Peer: &p})}
}
