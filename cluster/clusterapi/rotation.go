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

	"shoal/cluster/ca"
	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/internal/control"
	"shoal/internal/secret"
)

// The root is rotated in three steps, and each begins when every node has confirmed the
// previous one: (1) nodes trust the new root in addition to the old one, (2) nodes get
// certificates of the new root, (3) the old root is removed. Thus all nodes trust each
// other at any time. The old root also signs the new one, for machines that join with a
// token of the old root.
//
// The state of a rotation is in the cluster object and in what nodes report. There are
// no timers, and a new leader can continue it.

// changeRoot applies a new CA config to the root: it begins a rotation to a new root or
// to the user's, or ends the rotation if the user provides the current root. The user's
// key is stored with the root and removed from the spec, because every client that may
// read the cluster sees the spec.
func changeRoot(c *control.Control, cl *api.Cluster, old swarm.CAConfig) error {
	conf := &cl.Spec.CAConfig
	own := conf.SigningCACert != "" || conf.SigningCAKey != ""
	if !own && conf.ForceRotate == old.ForceRotate {
		return nil
	}
	current, err := ca.ParseRoot(cl.RootCA.Cert, cl.RootCA.Key.Reveal())
	if err != nil {
		return fmt.Errorf("read the cluster's root: %w", err)
	}
	var next *ca.Root
	if own {
		if conf.SigningCACert == "" || conf.SigningCAKey == "" {
			return control.Invalid("a root certificate of your own needs both the certificate and its key")
		}
		if next, err = ca.ParseUserRoot([]byte(conf.SigningCACert), []byte(conf.SigningCAKey), conf.NodeCertExpiry, c.Now()); err != nil {
			return err
		}
		conf.SigningCACert, conf.SigningCAKey = "", ""
		switch r := cl.RootCA.Rotation; {
		case next.Cert.Equal(current.Cert):
			cl.RootCA.Rotation = nil // nodes with a certificate of the other root get a new one of this root
			return nil
		case r != nil && bytes.Equal(r.Cert, next.CertPEM()):
			return nil // already rotating to it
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

// nextRotation returns the cluster after the rotation's next step, or nil and the nodes
// that it waits for. It waits for every member that has not left, even if it is DOWN:
// such a node would otherwise be locked out when it returns.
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

// RotateRoot completes rotations of the root until ctx ends. It runs only on the
// leader.
func RotateRoot(ctx context.Context, c *control.Control) error {
	var named []string // nodes in the last log message
	return c.Store.RunOnChange(ctx, func() (again time.Duration) {
		cl := c.View().Cluster()
		if cl == nil || cl.RootCA.Rotation == nil {
			named = nil
			return 0
		}
		waiting, err := rotateOnce(ctx, c)
		if err != nil && ctx.Err() == nil {
			c.Log.Warn("cannot continue the root rotation; retrying", zap.Error(err))
			return rotateAgain
		}
		if len(waiting) > 0 && !slices.Equal(waiting, named) {
			c.Log.Info("root rotation waits for nodes; remove those that will not return",
				zap.String("stage", string(cl.RootCA.Rotation.Stage)), zap.Strings("nodes", waiting))
			named = waiting
		}
		return 0
	}, api.KindCluster, api.KindNode)
}

// rotateAgain is the pause after a failed step, for example without a quorum.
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
			// Tokens of the old root do not match the new one, and a root is often
			// rotated because a secret leaked.
			token := func() string { return ca.Token{Digest: ca.Digest(root), Secret: ca.NewSecret()}.String() }
			done.JoinTokens, done.ExtraTokens = swarm.JoinTokens{Worker: token(), Manager: token()}, nil
		}
		return tx.Put(done)
	})
	if err == nil && done != nil {
		if r := done.RootCA.Rotation; r != nil {
			c.Log.Info("every node trusts the new root; it signs certificates now")
		} else {
			c.Log.Info("root certificate and join tokens rotated", zap.Uint64("epoch", done.RootCA.Epoch))
		}
	}
	return waiting, err
}

func x509Root(certPEM []byte) (*x509.Certificate, error) {
	certs, err := ca.ParseCertificates(certPEM)
	if err != nil {
		return nil, fmt.Errorf("read the cluster's root: %w", err)
	}
	return certs[0], nil
}
