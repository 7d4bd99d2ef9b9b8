package membership

import (
	"context"
	"fmt"
	"os"

	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"shoal/cluster"
	"shoal/cluster/ca"
	"shoal/cluster/clusterapi"
	"shoal/internal/api"
	"shoal/internal/secret"
)

// Role returns the role in the node's certificate. A locked node is a manager.
func (p *Plan) Role() swarm.NodeRole {
	if p.Locked != nil || p.Credentials.Identity().Role == ca.RoleManager {
		return swarm.NodeRoleManager
	}
	return swarm.NodeRoleWorker
}

// changeRole gets a certificate for another role and restarts the node in that
// role. Containers and the mesh are not affected.
func (l *nodeLoop) changeRole(ctx context.Context, role swarm.NodeRole) error {
	cur, _ := l.Current()
	if cur == nil || cur.Parts().Role() == role {
		return nil
	}
	csr, key, err := ca.NewRequest()
	if err != nil {
		return err
	}
	var adm clusterapi.NodeCredentials
	if err := cur.Parts().Client.AskLeader(ctx, PathRenew, csr, &adm); err != nil {
		return err
	}
	if adm.Role != role {
		return nil // the role was changed back; the next state will say so
	}
	old := l.pause(true)
	if err := l.startIn(old, role, &adm, key); err != nil {
		l.fatal = err // neither the old role nor the new one is complete: the next start decides from the files
		return err
	}
	return nil
}

// startIn starts a stopped node again in its new role.
func (l *nodeLoop) startIn(old *Running, role swarm.NodeRole, adm *clusterapi.NodeCredentials, key []byte) error {
	id := old.Parts().Record.Get()
	id.Managers, id.Joining = adm.Managers, role == swarm.NodeRoleManager
	if err := id.save(l.dir); err != nil {
		return err
	}
	bundle := ca.Bundle{CAPEM: adm.Roots, CertPEM: adm.Cert, KeyPEM: secret.NewBytes(key)}
	plan, err := l.exchange(id, bundle, adm.Lock)
	if err != nil {
		return err
	}
	if err := id.save(l.dir); err != nil { // the raft log may be gone, and the format with it
		return err
	}
	l.log.Info("changing this node's role", zap.String("role", string(role)))
	plan.Start = cluster.Join
	_, err = l.startAs(id, plan)
	return err
}

// exchange replaces a node's key material by that for another role. A new manager
// first removes the raft state from any earlier time as a manager. A former manager
// removes its data key only after it has replaced the key material that is sealed
// with it.
func (l *nodeLoop) exchange(id Identity, bundle ca.Bundle, lock api.Lock) (Plan, error) {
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
		return keep(l.dir, id, bundle, lock)
	}
	plan, err := keep(l.dir, id, bundle, lock)
	if err != nil {
		return plan, err
	}
	return plan, forget()
}
