package session

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// assembly rebuilds a node's desired state from the frames that the leader sends.
type assembly struct {
	cluster welcome
	node    *api.Node
	// settings holds the single-valued fields of the node's desired state that the leader has sent. Only the
	// fields listed in settings.go are set.
	settings  api.NodeState
	revisions map[string]*api.Revision
	tasks     map[string]*task
	networks  map[string]*api.Network
	heads     map[string]*api.Endpoint
	backends  map[string]map[string]api.Backend // keyed by service ID, then by task ID
	// endpoints caches the load balancer endpoints of services that were built for the last state, each from
	// the service's own data (heads) and its backends. An entry is deleted when the service's data or
	// backends change.
	endpoints map[string]*api.Endpoint
	remotes   map[string]*api.Remote
	routes    map[string]*api.Remote // routes to the tasks in backends
	peers     map[string]api.Peer
	files     map[string]*api.File
	pieces    map[string]*api.Chunk
	allowFrom map[string]string // last known allow-from label of each service with tasks on this node, keyed by service ID
}

func newAssembly(cluster welcome) *assembly {
	return &assembly{
		cluster:   cluster,
		revisions: map[string]*api.Revision{},
		tasks:     map[string]*task{},
		networks:  map[string]*api.Network{},
		heads:     map[string]*api.Endpoint{},
		backends:  map[string]map[string]api.Backend{},
		endpoints: map[string]*api.Endpoint{},
		remotes:   map[string]*api.Remote{},
		routes:    map[string]*api.Remote{},
		peers:     map[string]api.Peer{},
		files:     map[string]*api.File{},
		pieces:    map[string]*api.Chunk{},
	}
}

// add applies one frame from the leader to the state being assembled.
func (a *assembly) add(f *leaderFrame) {
	switch {
	case f.Node != nil:
		a.node = f.Node
	case f.Revision != nil:
		a.revisions[f.Revision.ID] = f.Revision
	case f.RevisionGone != "":
		delete(a.revisions, f.RevisionGone)
	case f.Task != nil:
		a.tasks[f.Task.Task.ID] = f.Task
	case f.TaskGone != "":
		delete(a.tasks, f.TaskGone)
	case f.Network != nil:
		a.networks[f.Network.ID] = f.Network
	case f.NetworkGone != "":
		delete(a.networks, f.NetworkGone)
	case f.Endpoint != nil:
		a.heads[f.Endpoint.ServiceID] = f.Endpoint
		delete(a.endpoints, f.Endpoint.ServiceID)
	case f.EndpointGone != "":
		for id := range a.backends[f.EndpointGone] {
			delete(a.routes, id)
		}
		delete(a.heads, f.EndpointGone)
		delete(a.backends, f.EndpointGone)
		delete(a.endpoints, f.EndpointGone)
	case f.Backend != nil:
		m := a.backends[f.Backend.ServiceID]
		if m == nil {
			m = map[string]api.Backend{}
			a.backends[f.Backend.ServiceID] = m
		}
		b := f.Backend.Backend
		m[b.TaskID] = b
		a.routes[b.TaskID] = &api.Remote{TaskID: b.TaskID, NodeID: b.NodeID, Networks: b.Networks}
		delete(a.endpoints, f.Backend.ServiceID)
	case f.BackendGone != nil:
		delete(a.backends[f.BackendGone.ServiceID], f.BackendGone.TaskID)
		delete(a.routes, f.BackendGone.TaskID)
		delete(a.endpoints, f.BackendGone.ServiceID)
	case f.Remote != nil:
		a.remotes[f.Remote.TaskID] = f.Remote
	case f.RemoteGone != "":
		delete(a.remotes, f.RemoteGone)
	case f.Peer != nil:
		a.peers[f.Peer.NodeID] = *f.Peer
	case f.PeerGone != "":
		delete(a.peers, f.PeerGone)
	case f.File != nil:
		a.files[f.File.ID] = f.File
	case f.FileGone != "":
		delete(a.files, f.FileGone)
	case f.Piece != nil:
		a.pieces[f.Piece.ID] = f.Piece
	case f.PieceGone != "":
		delete(a.pieces, f.PieceGone)
	default:
		applySetting(f, &a.settings)
	}
}

// state returns the node's complete desired state at a commit. Later frames do not modify the result.
// Unchanged endpoints are shared with later states, because package lb detects changes by comparing pointers.
func (a *assembly) state(index uint64) (*api.NodeState, error) {
	if a.node == nil {
		return nil, fmt.Errorf("state %d from the leader does not include this node's own record", index)
	}
	s := new(a.settings)
	s.Index = index
	s.ClusterID = a.cluster.ClusterID
	s.DataPathPort = a.cluster.DataPathPort
	s.AddrPools = a.cluster.AddrPools
	s.Node = a.node
	s.Tasks = make(map[string]*api.Assignment, len(a.tasks))
	s.Networks = maps.Clone(a.networks)
	s.Remotes = maps.Clone(a.remotes)
	s.Peers = maps.Clone(a.peers)
	s.Files = maps.Clone(a.files)
	s.Pieces = maps.Clone(a.pieces)
	// Remove this node from its own list of peers. The leader sends the same batch of updates (pack) to many
	// nodes, so the batch also describes the receiving node and its tasks.
	delete(s.Peers, a.node.ID)
	here := func(at api.Attachment) bool { return a.networks[at.NetworkID] != nil }
	// For tasks that are only on the ingress network, the backend entry is the only source of a route.
	for id, r := range a.routes {
		if s.Remotes[id] == nil && r.NodeID != a.node.ID && slices.ContainsFunc(r.Networks, here) {
			s.Remotes[id] = r
		}
	}
	for id, t := range a.tasks {
		delete(s.Remotes, id)
		rev := a.revisions[t.Task.Revision]
		if rev == nil {
			return nil, fmt.Errorf("state %d: task %s has unknown revision %s", index, id, t.Task.Revision)
		}
		s.Tasks[id] = &api.Assignment{
			Task: t.Task, Revision: rev, RegistryAuth: t.RegistryAuth, ClusterAuth: t.ClusterAuth, MountAuths: t.MountAuths, PullLimit: t.PullLimit,
			Draining: t.Draining, AllowFrom: t.AllowFrom, Scope: t.Scope, Stay: t.Stay, Data: t.Data, UnfollowedVolumes: t.UnfollowedVolumes,
		}
	}
	a.restrict(s)
	for id, h := range a.heads {
		if a.endpoints[id] != nil {
			continue
		}
		e := *h
		e.Backends = slices.SortedFunc(maps.Values(a.backends[id]), func(x, y api.Backend) int {
			return strings.Compare(x.TaskID, y.TaskID)
		})
		e.PutHostIPs()
		a.endpoints[id] = &e
	}
	s.Endpoints = maps.Clone(a.endpoints)
	return s, nil
}
