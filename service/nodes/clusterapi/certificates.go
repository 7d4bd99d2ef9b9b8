package clusterapi

import (
	"context"
	"crypto/tls"
	"fmt"
	"slices"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/ca"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
)

// Renew issues a new certificate to a node for the node's current role. This is how a promoted node becomes a
// manager. A demoted node has already been removed from raft at this point. keyID identifies the key with
// which the node authenticated its TLS connection.
func Renew(ctx context.Context, c *control.Control, nodeID, keyID string, request []byte) (*NodeCredentials, error) {
	return renew(ctx, c, nodeID, keyID, request, func(*api.Node) error { return nil })
}

// RenewExpired issues a new certificate to a node whose certificate has expired. The node's proof of key
// possession is accepted if the node is still a member and the key is one of the node's current keys. A key
// from an old backup or a discarded disk is rejected.
func RenewExpired(ctx context.Context, c *control.Control, cs *tls.ConnectionState, p *ca.Proof) (*NodeCredentials, error) {
	cl := c.View().Cluster()
	if cl == nil {
		return nil, control.ErrNoCluster
	}
	roots, err := ca.ParseCertificates(cl.Trust().Roots)
	if err != nil {
		return nil, fmt.Errorf("read the cluster's root certificates: %w", err)
	}
	id, keyID, err := p.Verify(cs, roots, cl.ID, c.Now())
	if err != nil {
		return nil, err
	}
	return renew(ctx, c, id.NodeID, keyID, p.Request, func(n *api.Node) error {
		if !slices.Contains(n.Keys, keyID) {
			return errdefs.ErrPermissionDenied.WithMessage(fmt.Sprintf("renew an expired certificate: "+
				"this certificate of node %s has been replaced, and its key is no longer valid for the node: leave and join again", n.ID))
		}
		return nil
	})
}

func renew(ctx context.Context, c *control.Control, nodeID, keyID string, request []byte, check func(*api.Node) error) (*NodeCredentials, error) {
	newKey, err := ca.RequestKeyID(request)
	if err != nil {
		return nil, err
	}
	var out *NodeCredentials
	err = c.Update(ctx, func(tx *store.Tx) error {
		cl := tx.Cluster()
		n, ok := tx.Nodes.Get(nodeID)
		if cl == nil || !ok {
			err := errdefs.ErrPermissionDenied.WithMessage(fmt.Sprintf("node %s was removed from the cluster", nodeID))
			return api.WithCode(err, api.ReasonNodeRemoved)
		}
		if err := check(n); err != nil {
			return err
		}
		role := n.Role
		if n.Spec.Role == swarm.NodeRoleManager {
			role = swarm.NodeRoleManager
		}
		tx.Check(cl) // Make the transaction depend on the cluster object, because the root CA may be rotated concurrently.
		if out, err = issueNodeCredentials(c, tx, cl, request, nodeID, role); err != nil {
			return err
		}
		n = api.Clone(n)
		n.Role, n.Keys = role, slices.Compact([]string{keyID, newKey})
		return tx.Put(n)
	})
	if err != nil {
		return nil, err
	}
	return out, nil
}

// issueNodeCredentials signs a node's certificate request and returns the credentials and cluster information that the
// node needs.
func issueNodeCredentials(c *control.Control, tx *store.Tx, cl *api.Cluster, request []byte, nodeID string, role swarm.NodeRole) (*NodeCredentials, error) {
	root, suffix, err := issuer(cl)
	if err != nil {
		return nil, err
	}
	who := ca.Identity{NodeID: nodeID, Role: ca.RoleWorker, ClusterID: cl.ID}
	if role == swarm.NodeRoleManager {
		who.Role = ca.RoleManager
	}
	if c.Members != nil {
		who.Since = c.Members.Applied()
	}
	cert, err := root.Sign(request, who, cl.Spec.CAConfig.NodeCertExpiry, c.Now())
	if err != nil {
		return nil, err
	}
	return &NodeCredentials{
		NodeID: nodeID, ClusterID: cl.ID, Role: role, Cert: slices.Concat(cert, suffix), Roots: cl.Trust().Roots,
		DataPathPort: cl.DataPathPort, Managers: managersOf(&tx.View), Lock: lockFor(role, cl),
	}, nil
}
