package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/ca"
	"github.com/shoal-cluster/shoal/cluster/gossip"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/seal"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/nodenet"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
)

// init creates a cluster with this node as its first manager.
func (l *nodeLoop) init(ctx context.Context, req api.InitRequest) (string, error) {
	if r, _ := l.Current(); r != nil {
		if req.ForceNewCluster {
			return l.forceNewCluster(ctx, req)
		}
		return "", errAlreadyIn
	}
	system, err := systemAddresses(l.machine.Network)
	if err != nil {
		return "", err
	}
	public, err := publicDataPath(req, system)
	if err != nil {
		return "", err
	}
	if public.IsValid() {
		req.ChooseWireGuard(true)
	}
	return l.bootstrap(ctx, req, public)
}

// bootstrap creates a cluster that has a WireGuard network only if the request has one. public is the result of
// publicDataPath, for error messages.
func (l *nodeLoop) bootstrap(ctx context.Context, req api.InitRequest, public netip.Addr) (string, error) {
	desc, err := l.engine.Describe(ctx)
	if err != nil {
		return "", err
	}
	u, err := clusterapi.NewUnderlay(req.WireGuard)
	if err != nil {
		return "", err
	}
	id, err := l.firstAddresses(ctx, u, clusterapi.FirstUnderlayAddr(u), req.ListenAddr, req.AdvertiseAddr, req.DataPathAddr)
	if err != nil {
		return "", explainDefaultWireGuard(err, public)
	}
	if err := portFree(l.machine.Network, id.ListenAddr); err != nil {
		return "", err
	}
	ranges, err := l.machine.InUse(ctx)
	if err != nil {
		return "", err
	}
	id.NodeID, id.ClusterID = api.NewID(), api.NewID()
	first, bundle, err := l.newCluster(req.InitRequest, &id, desc, ranges)
	if err != nil {
		return "", err
	}
	if err := l.checkFloating(ctx, first); err != nil {
		return "", err
	}
	r, err := l.create(id, bundle, first.Cluster.Lock, cluster.Bootstrap, nil)
	if err != nil {
		return "", err
	}
	if err := l.waitUntilReady(ctx, r, first); err != nil {
		return "", errors.Join(explainDefaultWireGuard(err, public), l.stopAndClean())
	}
	return id.NodeID, nil
}

// checkFloating validates the floating IPs of a new cluster, which are passed to the API as cluster labels.
func (l *nodeLoop) checkFloating(ctx context.Context, first *clusterapi.InitialObjects) error {
	if len(first.Cluster.FloatingAddresses()) == 0 {
		return nil
	}
	own, err := l.machine.HostAddrs()
	if err != nil {
		return err
	}
	// Record this node's feature flags, which indicate whether the daemon is configured with a command for
	// moving floating IPs.
	first.Node.Features = l.machine.Features
	return first.CheckAddresses(ctx, own, l.machine.Links)
}

// newCluster creates the cluster's first objects and this node's key material.
func (l *nodeLoop) newCluster(
	req swarm.InitRequest,
	id *Identity,
	desc swarm.NodeDescription,
	ranges []api.Range,
) (*clusterapi.InitialObjects, ca.Bundle, error) {
	now := time.Now()
	root, err := initialRoot(req.Spec.CAConfig, id.ClusterID, now)
	if err != nil {
		return nil, ca.Bundle{}, err
	}
	rootKey, err := root.KeyPEM()
	if err != nil {
		return nil, ca.Bundle{}, err
	}
	csr, key, err := ca.NewRequest()
	if err != nil {
		return nil, ca.Bundle{}, err
	}
	keyID, err := ca.RequestKeyID(csr)
	if err != nil {
		return nil, ca.Bundle{}, err
	}
	var endpoints []netip.AddrPort
	if id.Underlay.On() {
		if endpoints, err = id.Endpoints(); err != nil {
			return nil, ca.Bundle{}, err
		}
	}
	token := func() string { return ca.Token{Digest: ca.Digest(root.Cert), Secret: ca.NewSecret()}.String() }
	first, err := clusterapi.Bootstrap(clusterapi.BootstrapConfig{
		Request: req, ClusterID: id.ClusterID, NodeID: id.NodeID, IngressID: api.NewID(),
		RootCA: api.RootCA{Cert: root.CertPEM(), Key: secret.NewBytes(rootKey)}, Key: keyID,
		JoinTokens:  swarm.JoinTokens{Worker: token(), Manager: token()},
		UnlockKey:   seal.NewUnlockKey().String(),
		Description: desc, Addr: id.AdvertiseAddr, DataPath: id.DataPathAddr, Ranges: ranges, IPv6: slices.Contains(l.machine.Features, api.FeatureIPv6),
		Underlay: id.Underlay.Underlay, Endpoints: endpoints,
	})
	if err != nil {
		return nil, ca.Bundle{}, err
	}
	id.DataPathPort = first.Cluster.DataPathPort
	first.Cluster.GossipKeys, first.Cluster.GossipKeysSince = []secret.Bytes{secret.NewBytes(gossip.NewKey())}, now.UTC()
	who := ca.Identity{NodeID: id.NodeID, Role: ca.RoleManager, ClusterID: id.ClusterID}
	cert, err := root.Sign(csr, who, first.Cluster.Spec.CAConfig.NodeCertExpiry, now)
	if err != nil {
		return nil, ca.Bundle{}, err
	}
	return first, ca.Bundle{CAPEM: root.CertPEM(), CertPEM: cert, KeyPEM: secret.NewBytes(key)}, nil
}

// initialRoot returns the root CA that the user provided, or else a new root CA.
func initialRoot(c swarm.CAConfig, clusterID string, now time.Time) (*ca.Root, error) {
	if c.SigningCACert == "" && c.SigningCAKey == "" {
		return ca.NewRoot(clusterID, now)
	}
	return ca.ParseUserRoot([]byte(c.SigningCACert), []byte(c.SigningCAKey), cmp.Or(c.NodeCertExpiry, ca.DefaultNodeValidity), now)
}

// create writes the new node's files and starts the node. The identity file is written last. Without it, the
// other files are treated as leftovers, which the next init replaces.
func (l *nodeLoop) create(id Identity, bundle ca.Bundle, lock api.Lock, start cluster.Start, network *joinedNetwork) (*Running, error) {
	if err := l.wipe(); err != nil {
		return nil, err
	}
	plan, err := saveKeyMaterial(l.dir, id, bundle, lock)
	if err != nil {
		return nil, err
	}
	if network != nil {
		if err := nodenet.Create(l.dir, network.key, network.Saved); err != nil {
			return nil, err
		}
	}
	plan.Start, plan.New = start, true
	return l.startAs(id, plan)
}

// saveKeyMaterial saves a node's certificate and key in a data directory. For a manager, it also creates a data key and
// encrypts the node's private key with the data key.
func saveKeyMaterial(dir string, id Identity, bundle ca.Bundle, lock api.Lock) (p Plan, err error) {
	if p.Credentials, err = ca.NewCredentials(bundle); err != nil {
		return p, err
	}
	if p.Credentials.Identity().Role == ca.RoleManager {
		if p.KeyStore, err = newKeyStore(dir, id, lock); err != nil {
			return p, err
		}
	}
	return p, errors.Join(gossip.KeyFile{DataDir: dir}.Forget(), ca.Save(cluster.TLSDir(dir), bundle, p.KeyStore.DataKey()))
}

// waitUntilReady returns when a new cluster is usable: this node is the leader, the initial objects are
// committed, and the node is READY.
func (l *nodeLoop) waitUntilReady(ctx context.Context, r *Running, first *clusterapi.InitialObjects) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	p := r.Parts()
	if err := r.await(ctx, "lead", p.Manager.leads); err != nil {
		return err
	}
	if err := p.Manager.WriteInitialObjects(ctx, first); err != nil {
		return err
	}
	if err := p.Record.Change(func(*Identity) {}); err != nil {
		return err
	}
	s := p.Manager.cfg.Store
	feed := s.Watch(api.KindNode)
	defer feed.Close()
	if err := r.await(ctx, "become ready", func() (bool, <-chan struct{}) {
		feed.Take()
		node, ok := s.View().Nodes.Get(p.Record.Get().NodeID)
		return ok && node.Status.State == swarm.NodeStateReady, feed.Ready()
	}); err != nil {
		return err
	}
	return r.waitForOwnSession(ctx) // Without this wait, the node would briefly report its state as pending.
}

// WriteInitialObjects writes the first objects of a new cluster.
func (m *Manager) WriteInitialObjects(ctx context.Context, first *clusterapi.InitialObjects) error {
	err := m.cfg.Store.Update(ctx, func(tx *store.Tx) error {
		var errs []error
		for _, o := range first.Objects() {
			errs = append(errs, tx.Put(o))
		}
		return errors.Join(errs...)
	})
	if err != nil {
		return fmt.Errorf("write the new cluster's first objects: %w", err)
	}
	return nil
}
