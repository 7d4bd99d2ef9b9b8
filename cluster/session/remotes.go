package session

import (
	"bytes"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/store"
	"shoal/internal/api"
)

// remoteOfTask returns nil for a task that other nodes need no route to.
func remoteOfTask(t *api.Task, v *store.View, restricted map[string]bool) *item {
	if !mayHaveTraffic(t) || len(t.Networks) == 0 {
		return nil
	}
	i := &item{to: audience{except: t.NodeID}, data: encode(leaderFrame{Remote: &api.Remote{TaskID: t.ID, NodeID: t.NodeID, Networks: t.Networks, Service: identity(t, v, restricted)}})}
	for _, at := range t.Networks {
		i.to.networks = append(i.to.networks, at.NetworkID)
		// There, tasks recognize each client.
		i.to.everywhere = i.to.everywhere || restricted[at.NetworkID] && isIngress(v, at.NetworkID)
	}
	return i
}

// finish keeps the route to a running task that is no backend any more, on the nodes that may
// have open connections to it. backend is what it was, was its last remote.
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

// remoteOfAttachment includes the node's own: it has to know which addresses it holds.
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
		if is.data = was.data; was.to.everywhere == is.to.everywhere && was.subset == is.subset {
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

// keys returns the keys of a remote.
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

// remoteOf returns the remote of a task as it was.
func (s shared) remoteOf(id string, old *api.Task) *item {
	if old == nil || len(old.Networks) == 0 {
		return nil
	}
	i, _ := s.remotes.Get(remoteKey(old.Networks[0].NetworkID, id))
	return i
}

func noRemote(*api.Task) *item { return nil }

// remotesOn calls f for each remote on a network, or, with "", for those that nodes need
// whatever their networks.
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

// remotesOf calls f once for each remote that a node may need.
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

// remotesOfBoth returns the remotes that a node may need in one way but not in the other.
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
