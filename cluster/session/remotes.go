package session

import (
	"bytes"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// remoteOfTask returns the entry that tells other nodes how to route to a task. It returns nil if other nodes
// need no route to the task.
func remoteOfTask(t *api.Task, v *store.View, restricted map[string]bool) *item {
	if !mayHaveTraffic(t) || len(t.Networks) == 0 {
		return nil
	}
	i := &item{
		to:   audience{except: t.NodeID},
		data: encode(leaderFrame{Remote: &api.Remote{TaskID: t.ID, NodeID: t.NodeID, Networks: t.Networks, Service: identity(t, v, restricted)}}),
	}
	for _, at := range t.Networks {
		i.to.networks = append(i.to.networks, at.NetworkID)
		// On a restricted ingress network, tasks must identify every client, so all nodes need this entry.
		i.to.everywhere = i.to.everywhere || restricted[at.NetworkID] && isIngress(v, at.NetworkID)
	}
	return i
}

// finish keeps the route to a task that is still running but is no longer a load balancer backend, on the
// nodes that may have open connections to the task. backend is the task's former load balancer entry, and was
// is the task's previous routing entry.
func (i *item) finish(t *api.Task, v *store.View, backend, was *item) {
	if i == nil || i.to.everywhere || t.Status.State != swarm.TaskStateRunning ||
		!slices.ContainsFunc(i.to.networks, func(id string) bool { return isIngress(v, id) }) {
		return
	}
	switch {
	case backend != nil:
		i.subset = backend.subset
		i.home, i.finishing = "", true
	case was != nil && was.finishing:
		i.subset = was.subset
	}
	i.to.everywhere = i.finishing
}

// remoteOfAttachment returns the remote entry for a standalone container's network attachment. The entry is
// also sent to the container's own node, which must know the IP addresses allocated to it.
func remoteOfAttachment(a *api.ContainerAttachment) *item {
	if a == nil || !a.Addr.IsValid() {
		return nil
	}
	r := &api.Remote{TaskID: a.ID, NodeID: a.NodeID, Names: a.Names, Networks: []api.Attachment{{NetworkID: a.NetworkID, Addr: a.Addr, Dual: a.Dual}}}
	return &item{to: audience{networks: []string{a.NetworkID}}, data: encode(leaderFrame{Remote: r})}
}

func isIngress(v *store.View, networkID string) bool {
	n, ok := v.Networks.Get(networkID)
	return ok && n.Spec.Ingress
}

func (s shared) updateRemote(id string, was, is *item) *itemChange {
	if was != nil && is != nil && bytes.Equal(was.data, is.data) {
		is.data = was.data
		if was.to.everywhere == is.to.everywhere && was.subset == is.subset {
			return nil
		}
	}
	if was == nil && is == nil {
		return nil
	}
	c := newItemChange(was, is)
	if was != nil {
		for key := range was.keys(id) {
			s.remotes.Delete(key)
		}
		c.gone = encode(leaderFrame{RemoteGone: id})
	}
	s.setRemote(id, is)
	return &c
}

func (s shared) setRemote(id string, is *item) {
	if is == nil {
		return
	}
	for key := range is.keys(id) {
		s.remotes.Set(key, is)
	}
}

// keys returns the keys under which the routing entry for a task or container on another node is stored in
// shared.remotes.
func (i *item) keys(id string) iter.Seq[string] {
	return func(yield func(string) bool) {
		if i.to.everywhere && !yield(remoteKey("", id)) {
			return
		}
		for _, network := range i.to.networks {
			if !yield(remoteKey(network, id)) {
				return
			}
		}
	}
}

func remoteKey(network, id string) string { return network + "\x00" + id }

// remoteOf returns the stored entry that tells other nodes how to route to a task, given the task as it was
// before a change.
func (s shared) remoteOf(id string, old *api.Task) *item {
	if old == nil || len(old.Networks) == 0 {
		return nil
	}
	i, _ := s.remotes.Get(remoteKey(old.Networks[0].NetworkID, id))
	return i
}

func noRemote(*api.Task) *item { return nil }

// remotesOn calls f for the routing entry of each task or container on a network. If network is "", it calls
// f for the entries that nodes need regardless of their networks.
func (s shared) remotesOn(network string, f func(id string, i *item)) {
	from := remoteKey(network, "")
	s.remotes.Ascend(from, func(key string, i *item) bool {
		id, ok := strings.CutPrefix(key, from)
		if ok {
			f(id, i)
		}
		return ok
	})
}

// remotesOf calls f once for each remote task or container entry that a node may need.
func (s shared) remotesOf(r *reader, f func(id string, i *item)) {
	seen := map[*item]bool{}
	visit := func(id string, i *item) {
		if i.to.everywhere || len(i.to.networks) > 1 {
			if seen[i] {
				return
			}
			seen[i] = true
		}
		f(id, i)
	}
	s.remotesOn("", visit)
	for _, id := range r.networks.others {
		s.remotesOn(id, visit)
	}
}

// remotesOfBoth returns the routing entries for tasks on other nodes that a node may have to add or remove
// when its networks, or the services that clients reach through it, change. a and b describe the node before
// and after the change.
func (s shared) remotesOfBoth(a, b *reader) map[string]*item {
	out := map[string]*item{}
	add := func(id string, i *item) { out[id] = i }
	if !maps.Equal(a.clients, b.clients) {
		s.remotesOn("", add)
	}
	for _, of := range [][2]*reader{{a, b}, {b, a}} {
		for _, id := range of[0].networks.others {
			if !of[1].networks.hasOther(id) {
				s.remotesOn(id, add)
			}
		}
	}
	return out
}
