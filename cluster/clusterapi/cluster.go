// Package clusterapi has the operations of the cluster's API on the swarm itself: nodes, certificates, tokens,
// roles and registries.
package clusterapi

import (
	"cmp"
	"context"
	"crypto/x509"
	"encoding/pem"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/ca"
	"shoal/cluster/seal"
	"shoal/cluster/store"
	"shoal/internal/access"
	"shoal/internal/api"
	"shoal/internal/audit"
	"shoal/internal/control"
	"shoal/internal/secret"
	"shoal/lb/routeapi"
	"shoal/service/specs"
)

// clusterName is the only name that a cluster can have, as in Swarm.
const clusterName = "default"

const (
	// minCertExpiry is Swarm's shortest lifetime of a node's certificate.
	minCertExpiry = time.Hour
	// minHeartbeat is the shortest heartbeat period. With a shorter one, a busy node
	// could be considered down.
	minHeartbeat = time.Second
)

// These are the ticks in Swarm's default spec, and only shown. Raft itself uses
// timeouts in milliseconds that were measured together.
const (
	electionTick  = 10
	heartbeatTick = 1
)

// Swarm returns the cluster with its join tokens.
func Swarm(c *control.Control) (swarm.Swarm, error) {
	cl := c.View().Cluster()
	if cl == nil {
		return swarm.Swarm{}, control.ErrNoCluster
	}
	tokens, spec := cl.JoinTokens, cl.Spec
	if !c.Grant().May(access.Update, access.Cluster, "") {
		tokens = swarm.JoinTokens{} // whoever has one can make a node that gets secrets
		spec.Labels = audit.WithoutPassword(spec.Labels)
	}
	return swarm.Swarm{
		ClusterInfo: swarm.ClusterInfo{
			ID:                     cl.ID,
			Meta:                   cl.Docker(),
			Spec:                   spec,
			TLSInfo:                clusterTLS(&cl.RootCA),
			RootRotationInProgress: cl.RootCA.Rotation != nil,
			DefaultAddrPool:        cl.DefaultAddrPool,
			SubnetSize:             cl.SubnetSize,
			DataPathPort:           cl.DataPathPort,
		},
		JoinTokens: tokens,
	}, nil
}

// Update replaces the cluster's spec, and rotates join tokens and the unlock key
// if requested.
func Update(ctx context.Context, c *control.Control, version uint64, spec swarm.Spec, flags swarm.UpdateFlags) error {
	if spec.Name == "" {
		spec.Name = clusterName
	}
	if spec.Labels == nil {
		spec.Labels = map[string]string{}
	}
	fillRaft(&spec.Raft)
	spec.Dispatcher.HeartbeatPeriod = cmp.Or(spec.Dispatcher.HeartbeatPeriod, defaultHeartbeat)
	if err := validateCluster(&spec); err != nil {
		return err
	}
	spec.CAConfig.NodeCertExpiry = cmp.Or(spec.CAConfig.NodeCertExpiry, ca.DefaultNodeValidity)
	key := seal.NewUnlockKey().String()
	worker, manager := ca.NewSecret(), ca.NewSecret()
	taken := probeAddresses(ctx, c.View(), c.Links, &spec) // no transaction waits for nodes; what the store knows is reported first
	return c.Update(ctx, func(tx *store.Tx) error {
		cl := tx.Cluster()
		if cl == nil {
			return control.ErrNoCluster
		}
		if version > cl.Version || version < cl.Version && (cl.Since == 0 || version < cl.Since) {
			return control.ErrOutOfSequence
		}
		if err := control.CheckIssuers(&tx.View, &cl.Spec, &spec); err != nil {
			return err
		}
		if err := routeapi.CheckConsole(c, &tx.View, &cl.Spec, &spec); err != nil {
			return err
		}
		if err := cmp.Or(checkAddresses(&tx.View, &cl.Spec, &spec), taken); err != nil {
			return err
		}
		before := cl.Spec.CAConfig
		cl = api.Clone(cl)
		cl.Spec, cl.Since = spec, 0
		if err := changeRoot(c, cl, before); err != nil {
			return err
		}
		if flags.RotateWorkerToken {
			cl.JoinTokens.Worker = rotated(cl.JoinTokens.Worker, worker)
			cl.ExtraTokens = withoutRole(cl.ExtraTokens, swarm.NodeRoleWorker) // no earlier token works after a rotation
		}
		if flags.RotateManagerToken {
			cl.JoinTokens.Manager = rotated(cl.JoinTokens.Manager, manager)
			cl.ExtraTokens = withoutRole(cl.ExtraTokens, swarm.NodeRoleManager)
		}
		cl.Lock = nextLock(cl.Lock, spec.EncryptionConfig.AutoLockManagers, flags.RotateManagerUnlockKey, secret.New(key))
		if !cl.Lock.Pending.IsZero() && len(cl.Lock.Previous) >= maxPreviousKeys {
			return tooManyKeys()
		}
		return tx.Put(cl)
	})
}

// Merge applies the settings in an init request to an existing cluster, for
// `swarm init --force-new-cluster`.
func Merge(ctx context.Context, c *control.Control, req swarm.InitRequest) error {
	cl := c.View().Cluster()
	if cl == nil {
		return control.ErrNoCluster
	}
	spec := cl.Spec
	mergeSpec(&spec, req)
	if specs.Same(spec, cl.Spec) {
		return nil
	}
	return Update(ctx, c, cl.Version, spec, swarm.UpdateFlags{})
}

// fillRaft sets fields that a client left out: the fixed ticks, and the snapshot
// interval that raft needs.
func fillRaft(r *swarm.RaftConfig) {
	r.ElectionTick = cmp.Or(r.ElectionTick, electionTick)
	r.HeartbeatTick = cmp.Or(r.HeartbeatTick, heartbeatTick)
	r.SnapshotInterval = cmp.Or(r.SnapshotInterval, defaultSnapshotInterval)
}

// defaultHeartbeat is Swarm's; it replaces 0.
const defaultHeartbeat = 5 * time.Second

// rotated replaces the secret in a token, SWMTKN-1-<digest of the CA>-<secret>.
func rotated(token, secret string) string {
	return token[:strings.LastIndexByte(token, '-')+1] + secret
}

// validateCluster rejects settings that shoal cannot honor.
func validateCluster(s *swarm.Spec) error {
	certs := s.CAConfig
	switch {
	case s.Name != clusterName:
		return control.Invalid(`swarm spec must be named "default", not %q`, s.Name)
	case certs.NodeCertExpiry != 0 && certs.NodeCertExpiry < minCertExpiry:
		return control.Invalid("minimum certificate expiry time is: %s: --cert-expiry %s is shorter", minCertExpiry, certs.NodeCertExpiry)
	case s.Dispatcher.HeartbeatPeriod < 0:
		return control.Invalid("heartbeat time period cannot be a negative duration: %s (--dispatcher-heartbeat)", s.Dispatcher.HeartbeatPeriod)
	case s.Dispatcher.HeartbeatPeriod < minHeartbeat:
		return control.Invalid("minimum heartbeat time period is: %s: --dispatcher-heartbeat %s is shorter", minHeartbeat, s.Dispatcher.HeartbeatPeriod)
	case s.Raft.ElectionTick != electionTick || s.Raft.HeartbeatTick != heartbeatTick:
		return control.Invalid("raft ticks are fixed in shoal: ElectionTick %d, HeartbeatTick %d", electionTick, heartbeatTick)
	case len(certs.ExternalCAs) > 0:
		return control.Unsupported("external certificate authorities are")
	case s.TaskDefaults.LogDriver != nil:
		return control.Unsupported("a default log driver is")
	}
	if l := s.Orchestration.TaskHistoryRetentionLimit; l != nil && *l > api.MaxHistory {
		return control.Invalid("task-history-limit %d is too many: at most %d are kept; a negative number keeps as many", *l, api.MaxHistory)
	}
	return control.ValidateClusterLabels(s.Labels)
}

// clusterTLS returns the root in the form that Docker's clients expect. During a
// rotation TrustRoot is still the old root, and the issuer already the new one.
func clusterTLS(r *api.RootCA) swarm.TLSInfo {
	info := tlsInfo(r.Cert)
	if r.Rotation != nil {
		next := tlsInfo(r.Rotation.Cert)
		info.CertIssuerSubject, info.CertIssuerPublicKey = next.CertIssuerSubject, next.CertIssuerPublicKey
	}
	return info
}

// tlsInfo describes a root certificate, as far as it can be parsed.
func tlsInfo(root []byte) swarm.TLSInfo {
	info := swarm.TLSInfo{TrustRoot: string(root)}
	block, _ := pem.Decode(root)
	if block == nil {
		return info
	}
	cert, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return info
	}
	info.CertIssuerSubject = cert.RawSubject
	info.CertIssuerPublicKey = cert.RawSubjectPublicKeyInfo
	return info
}
