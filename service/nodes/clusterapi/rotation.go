package clusterapi

import (
	"bytes"
	"context"
	"crypto/x509"
	"fmt"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/ca"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
)

// The root CA certificate is rotated in three steps. Each step begins when every node has confirmed the
// previous step:
//	1. Nodes trust the new root in addition to the old root.
//	2. Nodes get certificates that are signed by the new root.
//	3. The old root is removed.
//
// As a result, all nodes trust each other at all times. The old root also cross-signs the new root, so that
// machines can still join with a join token of the old root.
//
// The state of a rotation is stored in the cluster object and in the status that nodes report. No timers are
// involved, so a new leader can continue the rotation.

// changeRoot applies a changed CA config to the cluster's root CA. It starts a rotation to a newly generated
// root or to the root that the user provides. If the user provides the current root, it cancels the rotation.
// The user's private key is stored with the root and removed from the spec, because every client with read
// access to the cluster can see the spec.
func changeRoot(c *control.Control, cl *api.Cluster, old swarm.CAConfig) error {
	conf := &cl.Spec.CAConfig
	own := conf.SigningCACert != "" || conf.SigningCAKey != ""
	if !own && conf.ForceRotate == old.ForceRotate {
		return nil
	}
	current, err := ca.ParseRoot(cl.RootCA.Cert, cl.RootCA.Key.Reveal())
	if err != nil {
		return fmt.Errorf("read the cluster's root CA certificate: %w", err)
	}
	var next *ca.Root
	if own {
		if conf.SigningCACert == "" || conf.SigningCAKey == "" {
			return control.Invalid("a custom root CA requires both the certificate and its key")
		}
		if next, err = ca.ParseUserRoot([]byte(conf.SigningCACert), []byte(conf.SigningCAKey), conf.NodeCertExpiry, c.Now()); err != nil {
			return err
		}
		conf.SigningCACert, conf.SigningCAKey = "", ""
		switch r := cl.RootCA.Rotation; {
		case next.Cert.Equal(current.Cert):
			// This cancels the rotation. Nodes that already have a certificate from the new root get another
			// certificate from the current root.
			cl.RootCA.Rotation = nil
			return nil
		case r != nil && bytes.Equal(r.Cert, next.CertPEM()):
			return nil // A rotation to this root is already in progress.
		}
	} else if next, err = ca.NewRoot(cl.ID, c.Now()); err != nil {
		return err
	}
	key, err := next.KeyPEM()
	if err != nil {
		return err
	}
	crossSigned, err := current.CrossSign(next.Cert)
	if err != nil {
		return err
	}
	cl.RootCA.Rotation = &api.RootRotation{Cert: next.CertPEM(), Key: secret.NewBytes(key), CrossSigned: crossSigned, Stage: api.RotationTrust}
	return nil
}

// nextRotation returns the cluster object after the next step of the root CA rotation. If that step cannot
// begin yet, it returns nil and the nodes that the rotation is waiting for. The rotation waits for every node
// that has not left the cluster, even a DOWN node, because that node would otherwise be locked out when it
// returns.
func nextRotation(cl *api.Cluster, nodes []*api.Node) (next *api.Cluster, waiting []string) {
	r := cl.RootCA.Rotation
	if r == nil {
		return nil, nil
	}
	ready := func(info swarm.TLSInfo) bool { return info.TrustRoot == string(cl.Trust().Roots) }
	if r.Stage == api.RotationIssue {
		issuer := tlsInfo(r.Cert).CertIssuerPublicKey
		ready = func(info swarm.TLSInfo) bool { return bytes.Equal(info.CertIssuerPublicKey, issuer) }
	}
	for _, n := range nodes {
		left := n.Status.State == swarm.NodeStateDown && len(n.Keys) == 0
		if !left && !ready(n.Description.TLSInfo) {
			waiting = append(waiting, n.ID)
		}
	}
	if len(waiting) > 0 {
		return nil, waiting
	}
	next = cl.CloneForSystemUpdate()
	if r.Stage == api.RotationTrust {
		r = api.Clone(r)
		r.Stage = api.RotationIssue
		next.RootCA.Rotation = r
		return next, nil
	}
	next.RootCA = api.RootCA{Cert: r.Cert, Key: r.Key, Epoch: cl.RootCA.Epoch + 1}
	return next, nil
}

// RotateRoot advances root CA rotations to completion until ctx is canceled. It runs only on the leader.
func RotateRoot(ctx context.Context, c *control.Control) error {
	var named []string // the nodes that were listed in the last log message
	return c.Store.RunOnChange(ctx, func() (again time.Duration) {
		cl := c.View().Cluster()
		if cl == nil || cl.RootCA.Rotation == nil {
			named = nil
			return 0
		}
		waiting, err := rotateOnce(ctx, c)
		if err != nil && ctx.Err() == nil {
			c.Log.Warn("cannot continue the root CA rotation; retrying", zap.Error(err))
			return rotateAgain
		}
		if len(waiting) > 0 && !slices.Equal(waiting, named) {
			c.Log.Info("root CA rotation is waiting for nodes; remove any of these nodes that will not come back",
				zap.String("stage", string(cl.RootCA.Rotation.Stage)), zap.Strings("nodes", waiting))
			named = waiting
		}
		return 0
	}, api.KindCluster, api.KindNode)
}

// rotateAgain is the delay before a failed step of the root CA rotation is retried, for example when there is
// no quorum.
const rotateAgain = time.Second

func rotateOnce(ctx context.Context, c *control.Control) (waiting []string, err error) {
	var done *api.Cluster
	err = c.Store.Update(ctx, func(tx *store.Tx) error {
		done = nil
		cl := tx.Cluster()
		if cl == nil {
			return nil
		}
		done, waiting = nextRotation(cl, slices.Collect(tx.Nodes.All()))
		if done == nil {
			return nil
		}
		if done.RootCA.Rotation == nil {
			root, err := x509Root(done.RootCA.Cert)
			if err != nil {
				return err
			}
			// Replace the join tokens: tokens for the old root CA do not match the new root, and a root is
			// often rotated because a secret has leaked.
			token := func() string { return ca.Token{Digest: ca.Digest(root), Secret: ca.NewSecret()}.String() }
			done.JoinTokens, done.ExtraTokens = swarm.JoinTokens{Worker: token(), Manager: token()}, nil
		}
		return tx.Put(done)
	})
	if err == nil && done != nil {
		if r := done.RootCA.Rotation; r != nil {
			c.Log.Info("every node trusts the new root CA, which now signs certificates")
		} else {
			c.Log.Info("root certificate and join tokens rotated", zap.Uint64("epoch", done.RootCA.Epoch))
		}
	}
	return waiting, err
}

func x509Root(certPEM []byte) (*x509.Certificate, error) {
	certs, err := ca.ParseCertificates(certPEM)
	if err != nil {
		return nil, fmt.Errorf("read the cluster's root CA certificate: %w", err)
	}
	return certs[0], nil
}

// RotateKeys makes all nodes replace their WireGuard keys for encrypted networks, one node at a time. The
// managers only request the rotation, because private keys never leave their node.
func RotateKeys(ctx context.Context, c *control.Control) error {
	return c.Update(ctx, func(tx *store.Tx) error {
		cl := tx.Cluster()
		if cl == nil {
			return control.ErrNoCluster
		}
		cl = cl.CloneForSystemUpdate()
		cl.WireGuardFrom = time.Now().UTC()
		return tx.Put(cl)
	})
}
