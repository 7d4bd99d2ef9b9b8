package membership

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/containerd/errdefs"

	"shoal/cluster"
	"shoal/cluster/ca"
	"shoal/cluster/clusterapi"
	"shoal/cluster/seal"
	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/internal/atomicfile"
	"shoal/internal/backup"
	"shoal/internal/control"
	"shoal/internal/secret"
)

// Restore takes the place of the manager that saved a backup: it has that manager's
// node ID, which the cluster's other nodes know, and goes on alone from its state. Without
// force, it fails if that cluster still has a leader.
func (n *Node) Restore(ctx context.Context, at backup.Addresses, force bool, r io.Reader) (backup.Header, error) {
	var (
		from  backup.Header
		state = store.New()
	)
	err := backup.Read(r, func(h backup.Header, r io.Reader) error {
		from = h
		return state.Restore(r)
	})
	if err != nil {
		return from, err
	}
	return from, n.do(ctx, func(l *nodeLoop) error { return l.restore(ctx, at, force, from, state) })
}

func (l *nodeLoop) restore(ctx context.Context, at backup.Addresses, force bool, from backup.Header, state *store.Store) error {
	if r, _ := l.Current(); r != nil {
		return errRestoreInto
	}
	var was api.UnderlayPeer
	var network api.Underlay
	if n, ok := state.View().Nodes.Get(from.Manager.NodeID); ok && state.View().Cluster() != nil {
		if was, ok = n.UnderlayPeer(); ok {
			network = state.View().Cluster().Underlay
		}
	}
	id, err := l.firstAddresses(ctx, network, was.Addr, at.Listen, at.Advertise, at.DataPath)
	if err != nil {
		return err
	}
	if err := portFree(id.ListenAddr); err != nil {
		return err
	}
	id.NodeID, id.Forced, id.Restored = from.Manager.NodeID, true, true
	bundle, err := l.certify(ctx, &id, state)
	if err != nil {
		return fmt.Errorf("certify the restored manager: %w", err)
	}
	if !force {
		if err := checkLost(ctx, id, bundle, state.View()); err != nil {
			return err
		}
	}
	if err := l.wipe(); err != nil {
		return err
	}
	if err := l.unpack(id, bundle, from.Saved, state.View()); err != nil {
		return errors.Join(err, l.wipe())
	}
	r, err := l.startRestored(state.View().Cluster().Lock)
	if err != nil {
		return errors.Join(err, l.wipe())
	}
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	if err := r.await(ctx, "lead", r.Parts().Manager.leads); err != nil {
		return err
	}
	return r.hearFromItself(ctx)
}

var errRestoreInto = errdefs.ErrFailedPrecondition.WithMessage(backup.NotHere)

// Restored files are written to the first of these directories. With the second name
// they are complete, and only have to be moved to their places.
const (
	restoreDir  = "restore"
	restoredDir = "restored"
)

// certify returns a certificate for the manager, and completes its identity. The state has all
// that a leader needs to admit a node, so it admits this one.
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

// unpack creates the manager's files from a state.
func (l *nodeLoop) unpack(id Identity, bundle ca.Bundle, saved time.Time, v *store.View) error {
	dir := filepath.Join(l.dir, restoreDir)
	plan, err := keep(dir, id, bundle, v.Cluster().Lock)
	if err != nil {
		return err
	}
	if err := cluster.Restore(cluster.RaftDir(dir), plan.KeyStore.DataKey(), v.Index, saved, v); err != nil {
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

// finishRestore moves complete restored files to their places, the identity last, and
// removes incomplete ones. After a crash at any time, the next start thus finds no node
// or a complete one.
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
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // moved before a crash
			return fmt.Errorf("finish a restore: %w", err)
		}
	}
	if err := atomicfile.SyncDir(dataDir); err != nil {
		return fmt.Errorf("finish a restore: %w", err)
	}
	return os.Remove(from)
}

// startRestored starts the manager whose files are now in their places. Its data key may
// be locked from the start, with the unlock key in the state.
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
