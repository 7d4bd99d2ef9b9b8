package membership

import (
	"context"
	"fmt"
	"os"

	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/ca"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
)

// Role returns the role in the node's certificate. A locked node is always a manager.
func (p *Plan) Role() swarm.NodeRole {
	if p.Locked != nil || p.Credentials.Identity().Role == ca.RoleManager {
		return swarm.NodeRoleManager
	}
	return swarm.NodeRoleWorker
}

// changeRole obtains a certificate for a different role and restarts the node in that role. Containers and
// the routing mesh are not affected.
func (l *nodeLoop) changeRole(ctx context.Context, role swarm.NodeRole) error {
	cur, _ := l.Current()
	if cur == nil || cur.Parts().Role() == role {
		return nil
	}
	csr, key, err := ca.NewRequest()
	if err != nil {
		return err
	}
	adm, err := RenewCall.Ask(ctx, cur.Parts().Client.ToLeader, csr)
	if err != nil {
		return err
	}
	if adm.Role != role {
		return nil // The role was changed back in the meantime. The next state from the leader will show the change.
	}
	old := l.pause(true)
	if err := l.startIn(old, role, &adm, key); err != nil {
		// The node is now only partly in either role. At its next start, the daemon determines the role from
		// the files on disk.
		l.fatal = err
		return err
	}
	return nil
}

// startIn restarts a stopped node in its new role.
func (l *nodeLoop) startIn(old *Running, role swarm.NodeRole, adm *clusterapi.NodeCredentials, key []byte) error {
	id := old.Parts().Record.Get()
	isPromotion := role == swarm.NodeRoleManager
	id.Managers = adm.Managers
	// A manager that is demoted before it has received a raft log must keep Joining for as long as it has a
	// manager's certificate. After a crash, its daemon would otherwise refuse to start without the log.
	id.Joining = id.Joining || isPromotion
	if err := id.save(l.dir); err != nil {
		return err
	}
	id.Joining = isPromotion
	bundle := ca.Bundle{CAPEM: adm.Roots, CertPEM: adm.Cert, KeyPEM: secret.NewBytes(key)}
	plan, err := l.replaceCredentials(id, bundle, adm.Lock)
	if err != nil {
		return err
	}
	// Save the identity again, because the raft log may have been removed, and the record of the data format with it.
	if err := id.save(l.dir); err != nil {
		return err
	}
	l.log.Info("changing this node's role", zap.String("role", string(role)))
	plan.Start = cluster.Join
	_, err = l.startAs(id, plan)
	return err
}

// replaceCredentials replaces a node's certificate and keys with those for its new role. A node that becomes a manager
// first removes any raft state left from an earlier time as a manager. A former manager removes its data key
// only after it has replaced the key material that is encrypted with the data key.
func (l *nodeLoop) replaceCredentials(id Identity, bundle ca.Bundle, lock api.Lock) (Plan, error) {
	forget := func() error {
		if err := os.RemoveAll(cluster.RaftDir(l.dir)); err != nil {
			return fmt.Errorf("remove the old raft state: %w", err)
		}
		return nil
	}
	if id.Joining {
		if err := forget(); err != nil {
			return Plan{}, err
		}
		return saveKeyMaterial(l.dir, id, bundle, lock)
	}
	plan, err := saveKeyMaterial(l.dir, id, bundle, lock)
	if err != nil {
		return plan, err
	}
	return plan, forget()
}
