package membership

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/backup"
	"github.com/shoal-cluster/shoal/cluster/ca"
	"github.com/shoal-cluster/shoal/cluster/lib/atomicfile"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/seal"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
	"github.com/shoal-cluster/shoal/service/stacks/contentapi"
)

// Restore makes this node replace the manager that saved a backup. The node takes over that manager's node
// ID, which the other nodes of the cluster know, and continues from the backup's state as the only manager.
// Unless force is set, Restore fails if the original cluster still has a leader. The node must be in no cluster, or
// alone in an empty one.
func (n *Node) Restore(ctx context.Context, at backup.Addresses, force bool, r io.Reader) (backup.Header, error) {
	var from backup.Header
	err := backup.Read(r, func(h backup.Header, r io.Reader) error {
		from = h
		state := store.New()
		rest := bufio.NewReaderSize(r, store.SnapshotBuffer)
		if err := state.Restore(rest); err != nil {
			return err
		}
		err := n.do(ctx, func(l *nodeLoop) error { return l.restore(ctx, at, force, from, state, rest) })
		if err != nil {
			_, _ = io.Copy(io.Discard, rest) // A client that is still sending would not get the error.
		}
		return err
	})
	return from, err
}

// restore starts a manager with a state. rest is what follows the state in the backup.
func (l *nodeLoop) restore(
	ctx context.Context, at backup.Addresses, force bool, from backup.Header, state *store.Store, rest *bufio.Reader,
) error {
	if r, _ := l.Current(); r != nil {
		var err error
		if at, err = l.leaveEmptyCluster(ctx, r.Parts(), at, force, from, state); err != nil {
			return err
		}
		force = true // The old managers have just been asked.
	}
	network, inside := savedUnderlay(state.View(), from)
	id, err := l.firstAddresses(ctx, network, inside, at.Listen, at.Advertise, at.DataPath)
	if err != nil {
		return err
	}
	if err := portFree(l.machine.Network, id.ListenAddr); err != nil {
		return err
	}
	bundle, err := l.admitRestored(ctx, &id, force, from, state)
	if err != nil {
		return err
	}
	if err := beginHistory(ctx, state, from.Saved); err != nil {
		return err
	}
	if err := forgetPublicAddr(ctx, state, id.NodeID); err != nil {
		return err
	}
	if err := l.wipeExceptLogs(); err != nil {
		return err
	}
	if err := l.unpack(id, bundle, from.Saved, state.View(), rest); err != nil {
		return errors.Join(err, l.wipeExceptLogs())
	}
	r, err := l.startRestored(state.View().Cluster().Lock)
	if err != nil {
		return errors.Join(err, l.wipeExceptLogs())
	}
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	if err := r.await(ctx, "lead", r.Parts().Manager.leads); err != nil {
		return err
	}
	return r.waitForOwnSession(ctx)
}

// savedUnderlay returns the WireGuard network of the manager that saved a backup, if any, and its IP address there.
func savedUnderlay(v *store.View, from backup.Header) (api.Underlay, netip.Addr) {
	if n, ok := v.Nodes.Get(from.Manager.NodeID); ok && v.Cluster() != nil {
		if peer, ok := n.UnderlayPeer(); ok {
			return v.Cluster().Underlay, peer.Addr
		}
	}
	return api.Underlay{}, netip.Addr{}
}

// admitRestored gives this node the identity of the manager that saved a backup. Without force, that cluster must be lost.
func (l *nodeLoop) admitRestored(ctx context.Context, id *Identity, force bool, from backup.Header, state *store.Store) (ca.Bundle, error) {
	id.NodeID, id.Forced, id.Restored = from.Manager.NodeID, true, true
	bundle, err := l.certify(ctx, id, state)
	if err != nil {
		return bundle, fmt.Errorf("issue a certificate for the restored manager: %w", err)
	}
	if force {
		return bundle, nil
	}
	return bundle, checkLost(ctx, l.machine.Network, *id, bundle, state.View())
}

// beginHistory separates the backups of a restored cluster from those of the original, which may still be running.
func beginHistory(ctx context.Context, state *store.Store, saved time.Time) error {
	at := time.Now().UTC()
	if at.Before(saved) {
		// This machine's clock is behind. The fraction of a second keeps two such restores apart.
		at = saved.UTC().Add(time.Duration(at.Nanosecond()))
	}
	return state.Update(ctx, func(tx *store.Tx) error {
		c := tx.Cluster().CloneForSystemUpdate()
		c.RestoredAt = append(slices.Clip(c.RestoredAt), at)
		return tx.Put(c)
	})
}

// forgetPublicAddr removes the public IP address of the machine that the restored manager replaces.
func forgetPublicAddr(ctx context.Context, state *store.Store, nodeID string) error {
	return state.Update(ctx, func(tx *store.Tx) error {
		n, ok := tx.Nodes.Get(nodeID)
		if !ok || n.Spec.Labels[api.PublicAddrLabel] == "" {
			return nil
		}
		n = api.Clone(n)
		n.Spec.Labels = maps.Clone(n.Spec.Labels) // The clone shares its labels with the stored node.
		delete(n.Spec.Labels, api.PublicAddrLabel)
		return tx.Put(n)
	})
}

var errRestoreInto = errdefs.ErrFailedPrecondition.WithMessage(backup.NotHere)

// Restored files are first written to restoreDir. When they are complete, the directory is renamed to
// restoredDir, and the files only need to be moved to their final locations.
const (
	restoreDir  = "restore"
	restoredDir = "restored"
)

// certify issues a certificate for the restored manager and completes its identity. The restored state
// contains everything that a leader needs to admit a node, so it is used to admit this node.
func (l *nodeLoop) certify(ctx context.Context, id *Identity, state *store.Store) (ca.Bundle, error) {
	csr, key, err := ca.NewRequest()
	if err != nil {
		return ca.Bundle{}, err
	}
	keyID, err := ca.RequestKeyID(csr)
	if err != nil {
		return ca.Bundle{}, err
	}
	adm, err := clusterapi.Renew(ctx, control.New(control.Config{Store: state, Log: l.log}), id.NodeID, keyID, csr)
	if err != nil {
		return ca.Bundle{}, err
	}
	id.ClusterID, id.DataPathPort, id.Managers = adm.ClusterID, adm.DataPathPort, nil
	return ca.Bundle{CAPEM: adm.Roots, CertPEM: adm.Cert, KeyPEM: secret.NewBytes(key)}, nil
}

// unpack creates the manager's files from the cluster state in a backup.
func (l *nodeLoop) unpack(id Identity, bundle ca.Bundle, saved time.Time, v *store.View, rest *bufio.Reader) error {
	dir := filepath.Join(l.dir, restoreDir)
	plan, err := saveKeyMaterial(dir, id, bundle, v.Cluster().Lock)
	if err != nil {
		return err
	}
	if err := cluster.Restore(cluster.RaftDir(dir), plan.KeyStore.DataKey(), v.Index, saved, v); err != nil {
		return err
	}
	if err := contentapi.RestoreBackup(contentapi.NewStore(cluster.ContentDir(dir), plan.KeyStore.DataKey()), rest, v); err != nil {
		return err
	}
	// The checksum at the end of the backup must be verified before the restored files are used.
	if _, err := io.Copy(io.Discard, rest); err != nil {
		return err
	}
	if err := id.save(dir); err != nil {
		return err
	}
	if err := os.Rename(dir, filepath.Join(l.dir, restoredDir)); err != nil {
		return err
	}
	return finishRestore(l.dir)
}

// finishRestore moves completely restored files to their final locations, with the identity file last, and
// removes the files of an incomplete restore. After a crash at any point, the next start therefore finds
// either no node or a complete node.
func finishRestore(dataDir string) error {
	if err := os.RemoveAll(filepath.Join(dataDir, restoreDir)); err != nil {
		return fmt.Errorf("remove an unfinished restore: %w", err)
	}
	from := filepath.Join(dataDir, restoredDir)
	if _, err := os.Lstat(from); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err := atomicfile.SyncDir(dataDir); err != nil {
		return fmt.Errorf("finish a restore: %w", err)
	}
	for _, name := range []string{"tls", "raft", identityFile} {
		err := os.Rename(filepath.Join(from, name), filepath.Join(dataDir, name))
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // A missing file was already moved before a crash.
			return fmt.Errorf("finish a restore: %w", err)
		}
	}
	if err := atomicfile.SyncDir(dataDir); err != nil {
		return fmt.Errorf("finish a restore: %w", err)
	}
	return os.Remove(from)
}

// startRestored starts the manager after its restored files have been moved into place. If the cluster uses
// autolock, the data key is already locked, and is unlocked with the unlock key from the restored state.
func (l *nodeLoop) startRestored(lock api.Lock) (*Running, error) {
	id, _, err := loadIdentity(l.dir)
	if err != nil {
		return nil, err
	}
	plan, err := l.openKeys(id)
	if err == nil && plan.Locked != nil {
		var key seal.UnlockKey
		if key, err = seal.ParseUnlockKey(lock.Key.Reveal()); err == nil {
			plan, err = l.unseal(plan.Locked, &key)
		}
	}
	if err != nil {
		return nil, err
	}
	return l.resumeAs(id, plan)
}
