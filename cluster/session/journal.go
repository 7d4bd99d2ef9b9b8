package session

import (
	"bytes"
	"net/netip"

	"github.com/docker/docker/api/types/swarm"
	"github.com/tidwall/btree"

	"shoal/cluster/store"
	"shoal/internal/api"
)

// What several nodes need (peers, remote tasks, endpoints) is compiled and encoded once
// for all of them. The journal lists what changed, one round after the other, and each
// session reads on from where it is: a change costs the leader one encoding, and one
// copy for each node that needs it.

// shared is what several nodes need, as of a view.
type shared struct {
	peers *btree.Map[string, *item] // by node ID
	// remotes are by network ID, NUL, and ID of the task or attachment. Those that nodes need
	// whatever their networks are under "" as well.
	remotes   *btree.Map[string, *item]
	endpoints endpoints
	// restricted are the networks on which remotes name their service.
	restricted map[string]bool
}

// advance returns what nodes need as of a view, what changed since s, and the tasks that
// are backends no longer.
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
	for _, id := range left { // perhaps because their service is gone
		if t, ok := v.Tasks.Get(id); ok {
			task(id, t)
		}
	}
	return next, changes, left
}

// sharedOf compiles everything.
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
			i.finish(t, v, s.endpoints.formerBackend(t, v), nil) // an earlier leader may have seen it serve
			s.endpoints.divide(t.ServiceID, i.level)             // perhaps no other task is left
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
	p := api.Peer{NodeID: n.ID, Hostname: n.Description.Hostname, Addr: n.Addr, Manager: n.Role == swarm.NodeRoleManager, Down: n.Status.State == swarm.NodeStateDown}
	p.DataPath, _ = netip.ParseAddr(n.DataPath) // a node that has not reported it has no tunnel yet
	p.Second, p.WireGuard, p.Networkless = n.Second, n.WireGuard, n.Networkless != ""
	if n.Conflicts.SharesAddress {
		p.WireGuard = api.WireGuard{Error: api.SharedAddress}
	}
	p.Underlay, p.Relay, p.Metered = n.Underlay, n.Spec.Labels[api.RelayLabel] == "true", isMetered(n)
	return &item{to: audience{everywhere: true, except: n.ID}, data: encode(leaderFrame{Peer: &p})}
}
