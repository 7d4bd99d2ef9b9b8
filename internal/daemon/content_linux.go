package daemon

import (
	"cmp"
	"context"
	"io"
	"path/filepath"
	"slices"

	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/content"
	"github.com/shoal-cluster/shoal/cluster/rpc"
	"github.com/shoal-cluster/shoal/internal/membership"
	"github.com/shoal-cluster/shoal/service/policy/admission"
	"github.com/shoal-cluster/shoal/service/stacks/contentapi"
	"github.com/shoal-cluster/shoal/task/images"
)

// contentDir returns the directory of one of the node's content stores.
func contentDir(dataDir, name string) string { return filepath.Join(dataDir, content.Dir, name) }

// contentUsage returns a function that measures all content stores of the node.
func contentUsage(dataDir string) func() uint64 {
	return func() uint64 {
		return content.DiskUsage(filepath.Join(dataDir, content.Dir), cluster.ContentDir(dataDir))
	}
}

// newContentReplica returns a manager's copy of the cluster's project files.
func newContentReplica(plan membership.Plan, p *peers, log *zap.Logger) *contentapi.Replica {
	return contentapi.New(contentapi.Config{
		NodeID: plan.Record.Get().NodeID,
		State:  p.store,
		Blobs:  contentapi.NewStore(cluster.ContentDir(p.dataDir), plan.KeyStore.DataKey()),
		Peers:  contentPeers{p},
		Log:    log,
	})
}

// contentPeers implements contentapi.Peers.
type contentPeers struct{ *peers }

func (p contentPeers) Voters() (nodeIDs []string) {
	for _, server := range p.node.Raft.Stats().Servers {
		if server.Voter {
			nodeIDs = append(nodeIDs, server.NodeID)
		}
	}
	return nodeIDs
}

func (p contentPeers) Target(manager *api.Node) rpc.Target {
	return p.client.ToNode(manager.ID, p.currentAddr(manager.ID, manager.Addr))
}

func (p contentPeers) Read(ctx context.Context, manager *api.Node, c api.Content) (io.ReadCloser, error) {
	return content.ReadCall.Open(ctx, p.client, manager.ID, p.currentAddr(manager.ID, manager.Addr), c)
}

// currentAddr returns the address of a node that gossip knows, which learns of a move first, or else the stored address.
func (p *peers) currentAddr(nodeID, stored string) string {
	if addr, ok := p.hosts.Addr(nodeID); ok {
		return addr
	}
	return stored
}

// contentSources returns the managers from which this node downloads project files. The manager of the node's session
// comes first, because it is known to answer.
func (p *peers) contentSources() (sources []content.Source) {
	managers := p.managers.List()
	if asked := p.client.LastAsked(); asked.NodeID != "" {
		managers = slices.DeleteFunc(managers, func(m swarm.Peer) bool { return m.NodeID == asked.NodeID })
		asked.Addr = cmp.Or(asked.Addr, p.self.Addr)
		managers = append([]swarm.Peer{asked}, managers...)
	}
	for _, m := range managers {
		addr := p.currentAddr(m.NodeID, m.Addr)
		if m.NodeID == p.self.NodeID {
			addr = p.self.Addr
		}
		sources = append(sources, content.Source{Name: addr, Open: func(ctx context.Context, c api.Content) (io.ReadCloser, error) {
			return content.ReadCall.Open(ctx, p.client, m.NodeID, addr, c)
		}})
	}
	return sources
}

// downloads are the ways in which a node gets what its tasks need from other nodes.
type downloads struct {
	images   *images.Fetcher
	managers func() []content.Source
}

// newImageStore returns the part of this node's content store that has images.
func (a *assembly) newImageStore() *images.Store {
	return images.NewStore(images.StoreConfig{
		Engine: a.engine.Images,
		Dir:    contentDir(a.cfg.DataDir, "images"),
		Needed: func(ctx context.Context, stored []api.LocalImage) ([]string, error) {
			return admission.NeededImagesCall.Ask(ctx, a.peers.client.ToLeader, stored)
		},
		Metered: a.isMetered,
		Log:     a.log,
	})
}

func (a *assembly) isMetered() bool {
	s := a.state.Load()
	return s != nil && s.Node.Metered()
}
