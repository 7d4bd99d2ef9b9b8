package session

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"shoal/internal/api"
	"shoal/internal/secret"
)

// assembly rebuilds the state from its frames.
type assembly struct {
	cluster    welcome
	node       *api.Node
	trust      *api.Trust
	revisions  map[string]*api.Revision
	gossipKeys []secret.Bytes
	wireGuard  time.Time
	proxies    []netip.Prefix
	imageGC    int
	imageLimit uint64
	console    string
	addresses  []netip.Prefix
	underlay   api.Underlay
	tasks      map[string]*task
	networks   map[string]*api.Network
	heads      map[string]*api.Endpoint
	backends   map[string]map[string]api.Backend // by service, by task
	endpoints  map[string]*api.Endpoint          // of these, as of the last state: what differs is missing
	remotes    map[string]*api.Remote
	routes     map[string]*api.Remote // to the tasks in backends
	peers      map[string]api.Peer
	files      map[string]*api.File
	pieces     map[string]*api.Chunk
	allowFrom  map[string]string // the last label of each service with tasks here, by ID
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

// add applies one frame.
func (a *assembly) add(f *leaderFrame) {
	switch {
	case f.Node != nil:
		a.node = f.Node
	case f.GossipKeys != nil:
		a.gossipKeys = f.GossipKeys
	case !f.WireGuard.IsZero():
		a.wireGuard = f.WireGuard
	case f.Proxies != nil:
		a.proxies = f.Proxies.Subnets
	case f.ImageGC != nil:
		a.imageGC = f.ImageGC.Mark
	case f.ImageLimit != nil:
		a.imageLimit = *f.ImageLimit
	case f.Console != nil:
		a.console = *f.Console
	case f.Addresses != nil:
		a.addresses = f.Addresses.Held
	case f.Underlay != nil:
		a.underlay = *f.Underlay
	case f.Trust != nil:
		a.trust = f.Trust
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
	}
}

// state returns the complete state at a commit. Later frames do not change it, and later
// states share the endpoints that stay the same: package lb compares pointers.
func (a *assembly) state(index uint64) (*api.NodeState, error) {
	if a.node == nil {
		return nil, fmt.Errorf("state %d says nothing of the node itself", index)
	}
	s := &api.NodeState{
		Index: index, ClusterID: a.cluster.ClusterID, DataPathPort: a.cluster.DataPathPort, AddrPools: a.cluster.AddrPools,
		Node:       a.node,
		Trust:      a.trust,
		GossipKeys: a.gossipKeys,

		WireGuardFrom:  a.wireGuard,
		TrustedProxies: a.proxies,
		ImageGC:        a.imageGC,
		ImageLimit:     a.imageLimit,
		Console:        a.console,
		Addresses:      a.addresses,
		Underlay:       a.underlay,

		Tasks:    make(map[string]*api.Assignment, len(a.tasks)),
		Networks: maps.Clone(a.networks),
		Remotes:  maps.Clone(a.remotes),
		Peers:    maps.Clone(a.peers),
		Files:    maps.Clone(a.files),
		Pieces:   maps.Clone(a.pieces),
	}
	delete(s.Peers, a.node.ID) // packs have the node itself, too, and its tasks
	here := func(at api.Attachment) bool { return a.networks[at.NetworkID] != nil }
	for id, r := range a.routes { // of tasks on the ingress network alone, there is nothing else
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
			Draining: t.Draining, AllowFrom: t.AllowFrom, Scope: t.Scope, Stay: t.Stay,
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
