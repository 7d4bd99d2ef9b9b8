package membership

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/ca"
	"github.com/shoal-cluster/shoal/cluster/gossip"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/seal"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
)

// openKeys loads this node's key material. For a locked manager, it returns only the encrypted data key.
func (l *nodeLoop) openKeys(id Identity) (Plan, error) {
	got, err := ca.ReadIdentity(cluster.TLSDir(l.dir))
	if err != nil {
		return Plan{}, err
	}
	if got.NodeID != id.NodeID || got.ClusterID != id.ClusterID {
		return Plan{}, fmt.Errorf("data directory %s is mixed from different nodes: "+
			"%s is for node %s in cluster %s, but the certificate is for node %s in cluster %s; "+
			"restore the directory from a single backup, or move it away and join again: %w",
			l.dir, identityFile, id.NodeID, id.ClusterID, got.NodeID, got.ClusterID, errdefs.ErrDataLoss)
	}
	creds, err := ca.Load(cluster.TLSDir(l.dir), nil)
	if !errors.Is(err, ca.ErrKeySealed) {
		if err == nil && creds.Identity().Role == ca.RoleManager {
			err = fmt.Errorf("the key of this manager in %s is not encrypted, but a manager's key must be; "+
				"move the data directory away and join again, or restore a backup (shoal backup restore): %w", cluster.TLSDir(l.dir), errdefs.ErrDataLoss)
		}
		return Plan{Credentials: creds}, err
	}
	file, err := seal.Load(cluster.KeyFile(l.dir), id.owner())
	if err != nil || file.Locked() {
		return Plan{Locked: file}, err
	}
	return l.unseal(file, nil)
}

// unseal decrypts the data key, and then uses the data key to decrypt the node's private key.
func (l *nodeLoop) unseal(file *seal.File, unlock *seal.UnlockKey) (Plan, error) {
	key, err := file.Open(unlock)
	if err != nil {
		return Plan{}, err
	}
	creds, err := ca.Load(cluster.TLSDir(l.dir), key)
	return Plan{Credentials: creds, KeyStore: &KeyStore{key: key, file: file}}, err
}

// unlock starts a manager that waits for its unlock key.
func (l *nodeLoop) unlock(ctx context.Context, req swarm.UnlockRequest) error {
	cur, _ := l.Current()
	if cur == nil || cur.Parts().Locked == nil {
		return errdefs.ErrConflict.WithMessage("swarm is not locked")
	}
	key, err := seal.ParseUnlockKey(req.UnlockKey)
	if err != nil {
		return err
	}
	plan, err := l.unseal(cur.Parts().Locked, &key)
	if errdefs.IsUnauthorized(err) {
		return errdefs.ErrUnauthenticated.WithMessage("swarm could not be unlocked: invalid key provided")
	}
	if err != nil {
		return err
	}
	l.pause(false)
	r, err := l.resumeAs(cur.Parts().Record.Get(), plan)
	if err != nil {
		l.fatal = err
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	ready := r.Parts().Manager.cfg.Raft.Ready()
	select {
	case <-r.Parts().Refused: // A clone never starts raft.
		return errUnlockedClone
	case <-ready:
	case <-r.done:
	case <-ctx.Done():
	}
	return r.await(ctx, "open its raft log", closed(ready))
}

var errUnlockedClone = errdefs.ErrConflict.WithMessage(
	`the key is correct, but this machine was refused because another machine has the same node identity: run "shoal doctor" here`,
)

// forceNewCluster makes this manager the cluster's only manager, after the other managers have been
// permanently lost. It first records the intent on disk, so that any later daemon start completes the
// operation.
func (l *nodeLoop) forceNewCluster(ctx context.Context, req api.InitRequest) (string, error) {
	cur, _ := l.Current()
	switch {
	case cur.Parts().Locked != nil:
		return "", errdefs.ErrUnavailable.WithMessage(
			`Swarm is encrypted and needs to be unlocked before it can be used. Please use "docker swarm unlock" to unlock it.`,
		)
	case cur.Parts().Manager == nil:
		return "", errdefs.ErrUnavailable.WithMessage("force-new-cluster: this node is not a manager, and has no cluster state " +
			"to start from: run the command on a manager")
	}
	if err := checkSameUnderlay(cur.Parts().Record.Get().Underlay.Underlay, req); err != nil {
		return "", err
	}
	moved := Identity{}
	// Only the data path address changes. The listen and advertise addresses are kept.
	if req.AdvertiseAddr == "" && req.DataPathAddr != "" {
		id := cur.Parts().Record.Get()
		req.ListenAddr = id.ListenAddr
		if outer := id.outer().Outer; outer.IsValid() {
			req.AdvertiseAddr = outer.String()
		}
	}
	if req.AdvertiseAddr != "" || req.DataPathAddr != "" {
		system, err := systemAddresses(l.machine.Network)
		if err != nil {
			return "", err
		}
		if moved, err = cur.Parts().Record.Get().readdress(req.ListenAddr, req.AdvertiseAddr, req.DataPathAddr, system); err != nil {
			return "", err
		}
	}
	old := l.pause(false)
	id := old.Parts().Record.Get()
	id.Forced = true
	if moved.AdvertiseAddr != "" {
		id.ListenAddr, id.AdvertiseAddr, id.DataPathAddr, id.On = moved.ListenAddr, moved.AdvertiseAddr, moved.DataPathAddr, moved.On
		id.Underlay = moved.Underlay
	}
	err := id.save(l.dir)
	var r *Running
	if err == nil {
		r, err = l.resumeAs(id, old.Parts().Plan)
	}
	if err != nil {
		l.fatal = err
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	if err := r.await(ctx, "lead", r.Parts().Manager.leads); err != nil {
		return "", err
	}
	if err := r.waitForOwnSession(ctx); err != nil {
		return "", err
	}
	if err := clusterapi.Merge(ctx, r.Parts().Manager.cfg.Control, req.InitRequest); err != nil {
		return "", fmt.Errorf("the new cluster is running, but the new settings were not applied: %w", err)
	}
	return id.NodeID, nil
}

// completeRecovery prepares the state of a restored or forced cluster for its leader. It clears Forced last, so that
// all steps are repeated after a crash.
func (m *Manager) completeRecovery(ctx context.Context) error {
	if err := m.demoteOthers(ctx); err != nil {
		return err
	}
	if m.cfg.OnRecovery != nil {
		if err := m.cfg.OnRecovery(ctx, m.cfg.Store); err != nil {
			return fmt.Errorf("prepare the recovered state: %w", err)
		}
	}
	return m.cfg.Record.Change(func(id *Identity) { id.Forced, id.Restored = false, true })
}

// demoteOthers demotes all other managers to workers. It is the first thing that a recovered manager does. If
// one of the former managers comes back alone, it learns of the demotion and becomes a worker. The gossip
// keys are replaced to keep former managers out of gossip, which would otherwise direct nodes to them. One of
// them may even have this manager's node ID.
func (m *Manager) demoteOthers(ctx context.Context) error {
	err := m.cfg.Store.Update(ctx, func(tx *store.Tx) error {
		if c := tx.Cluster(); c != nil {
			c = c.CloneForSystemUpdate()
			c.GossipKeys, c.GossipKeysSince, c.GossipStep = []secret.Bytes{secret.NewBytes(gossip.NewKey())}, time.Now().UTC(), 0
			if err := tx.Put(c); err != nil {
				return err
			}
		}
		for n := range tx.Nodes.All() {
			if n.ID == m.Self || n.Role != swarm.NodeRoleManager && n.Spec.Role != swarm.NodeRoleManager {
				continue
			}
			m.cfg.Log.Warn("demoted a former manager to worker", zap.String("node", n.ID), zap.String("hostname", n.Description.Hostname))
			n = api.Clone(n)
			n.Role, n.Spec.Role = swarm.NodeRoleWorker, swarm.NodeRoleWorker
			if err := tx.Put(n); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("demote the other managers: %w", err)
	}
	return nil
}
