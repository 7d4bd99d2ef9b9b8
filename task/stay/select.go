// Package stay keeps on disk what a node needs to serve its tasks with api.StayLabel after a reboot,
// if no manager answers then.
package stay

import (
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"shoal/internal/api"
)

// Select returns the part of a state that is still right after any time without managers; nil if the
// node keeps nothing. That part has only tasks that stay, here and elsewhere: the managers replace
// the others, and give their addresses away. It has no credentials of registries and no floating
// addresses, and as little as possible that changes by itself, so that it is rarely written.
func Select(s *api.NodeState) *api.NodeState {
	if !wanted(s) {
		return nil
	}
	node := api.Clone(s.Node)
	node.Meta = api.Meta{ID: node.ID}
	out := &api.NodeState{
		ClusterID: s.ClusterID, DataPathPort: s.DataPathPort, AddrPools: s.AddrPools, Node: node, Networks: s.Networks,
		TrustedProxies: s.TrustedProxies, Console: s.Console, Underlay: s.Underlay,
		Tasks: map[string]*api.Assignment{}, Files: map[string]*api.File{}, Pieces: map[string]*api.Chunk{},
		Endpoints: map[string]*api.Endpoint{}, Remotes: map[string]*api.Remote{}, Peers: map[string]api.Peer{},
	}
	for id, a := range s.Tasks {
		if stays(a) {
			out.Tasks[id] = &api.Assignment{Task: a.Task, Revision: a.Revision, AllowFrom: a.AllowFrom, Scope: a.Scope, Stay: true, PullLimit: a.PullLimit}
			addFiles(out, s, a)
		}
	}
	for id, e := range s.Endpoints {
		out.Endpoints[id] = selectBackends(out, s, e)
	}
	for id, p := range s.Peers {
		p.Down = false // gossip alone decides from now on
		out.Peers[id] = p
	}
	return out
}

// wanted reports whether the node or one of its tasks asks for a state on disk.
func wanted(s *api.NodeState) bool {
	if s.Node.Stays() {
		return true
	}
	for _, a := range s.Tasks {
		if stays(a) {
			return true
		}
	}
	return false
}

func stays(a *api.Assignment) bool {
	return a.Stay && a.Task.DesiredState == swarm.TaskStateRunning && !api.Terminal(a.Task.Status.State)
}

// addFiles adds the secrets and configs of a task.
func addFiles(out, s *api.NodeState, a *api.Assignment) {
	secrets, configs := api.FileIDs(a.Revision.Spec.TaskTemplate.ContainerSpec)
	for _, id := range slices.Concat(secrets, configs) {
		f := s.Files[id]
		if f == nil {
			continue
		}
		out.Files[id] = f
		for _, id := range f.Pieces {
			if p := s.Pieces[id]; p != nil {
				out.Pieces[id] = p
			}
		}
	}
}

// selectBackends returns an endpoint with the backends that stay, and adds the routes to them.
func selectBackends(out, s *api.NodeState, e *api.Endpoint) *api.Endpoint {
	kept := api.Clone(e)
	kept.Backends = nil
	for _, b := range e.Backends {
		if !b.Stay {
			continue
		}
		if b.NodeID != s.Node.ID {
			b.Networks = reachable(s, b.Networks)
		}
		if r := s.Remotes[b.TaskID]; r != nil {
			r = api.Clone(r)
			r.Networks = reachable(s, r.Networks)
			out.Remotes[b.TaskID] = r
		}
		kept.Backends = append(kept.Backends, b)
	}
	return kept
}

// reachable returns the addresses of a task elsewhere without those on encrypted networks: after a
// reboot this node has a new key, which only the managers could tell the others. With a WireGuard
// network between the nodes, its key is on disk.
func reachable(s *api.NodeState, all []api.Attachment) []api.Attachment {
	if s.Node.Underlay.Addr.IsValid() {
		return all
	}
	return slices.DeleteFunc(slices.Clone(all), func(at api.Attachment) bool {
		n := s.Networks[at.NetworkID]
		return n != nil && n.Encrypted()
	})
}
