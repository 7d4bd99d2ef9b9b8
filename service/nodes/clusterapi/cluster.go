// Package clusterapi implements the API operations that manage the swarm itself: nodes, certificates, tokens,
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

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/audit"
	"github.com/shoal-cluster/shoal/cluster/ca"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/seal"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/networks/routeapi"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// clusterName is the only name that a cluster can have, as in Swarm.
const clusterName = "default"

const (
	// minCertExpiry is the minimum lifetime of a node certificate, as in Docker Swarm.
	minCertExpiry = time.Hour
	// minHeartbeat is the shortest heartbeat period. With a shorter one, a busy node
	// could be considered down.
	minHeartbeat = time.Second
)

// These raft tick values match Docker Swarm's default spec and are only for display. The actual raft timeouts
// are in milliseconds and were tuned together by measurement.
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
		tokens = swarm.JoinTokens{} // Hide the join tokens, because anyone with a join token can add a node that receives secrets.
		spec.Labels = audit.WithoutPassword(spec.Labels)
		if d := spec.TaskDefaults.LogDriver; d != nil {
			spec.TaskDefaults.LogDriver = &swarm.Driver{Name: d.Name} // Options such as splunk-token are credentials.
		}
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
	// Probe before the transaction, because a transaction must not wait for nodes. The probe's error is
	// reported only after the checks against the store have passed.
	taken := probeAddresses(ctx, c.View(), c.Links, &spec)
	return c.Update(ctx, func(tx *store.Tx) error {
		cl := tx.Cluster()
		if cl == nil {
			return control.ErrNoCluster
		}
		if version > cl.Version || version < cl.Version && (cl.Since == 0 || version < cl.Since) {
			return control.ErrOutOfSequence
		}
		if api.DeclinesWireGuard(spec.Labels) && !api.DeclinesWireGuard(cl.Spec.Labels) {
			if err := tx.RequireVersion(api.Version07, "the setting --wireguard=false"); err != nil {
				return err
			}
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
		if err := cmp.Or(checkPrivateSource(&tx.View, &spec), checkAPIPort(&tx.View, &spec), checkWireGuardLabel(cl.Underlay, spec.Labels)); err != nil {
			return err
		}
		if err := checkMaintenanceWindow(c, &cl.Spec, &spec); err != nil {
			return err
		}
		if err := checkLogDriver(&tx.View, cl.Spec.TaskDefaults.LogDriver, spec.TaskDefaults.LogDriver); err != nil {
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
			// A rotation also invalidates all additional join tokens for the role.
			cl.ExtraTokens = withoutRole(cl.ExtraTokens, swarm.NodeRoleWorker)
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

// fillRaft sets the raft fields that a client omitted: the fixed tick values and the snapshot interval that
// raft needs.
func fillRaft(r *swarm.RaftConfig) {
	r.ElectionTick = cmp.Or(r.ElectionTick, electionTick)
	r.HeartbeatTick = cmp.Or(r.HeartbeatTick, heartbeatTick)
	r.SnapshotInterval = cmp.Or(r.SnapshotInterval, defaultSnapshotInterval)
}

// defaultHeartbeat is Docker Swarm's default heartbeat period. It is used when the spec sets the period to 0.
const defaultHeartbeat = 5 * time.Second

// rotated returns a join token with its secret replaced. The token format is SWMTKN-1-<digest of the CA>-<secret>.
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
		return control.Invalid("the raft tick settings cannot be changed in shoal: they must be ElectionTick %d, HeartbeatTick %d", electionTick, heartbeatTick)
	case len(certs.ExternalCAs) > 0:
		return control.Unsupported("external certificate authorities are")
	}
	if err := normalizeLogDriver(&s.TaskDefaults); err != nil {
		return err
	}
	if l := s.Orchestration.TaskHistoryRetentionLimit; l != nil && *l > api.MaxHistory {
		return control.Invalid("task-history-limit %d is too high: at most %d tasks are kept; a negative value also keeps that maximum", *l, api.MaxHistory)
	}
	return control.ValidateClusterLabels(s.Labels)
}

// clusterTLS returns the root CA information in the format that Docker clients expect. During a CA rotation,
// TrustRoot is still the old root certificate, while the issuer fields already describe the new root CA.
func clusterTLS(r *api.RootCA) swarm.TLSInfo {
	info := tlsInfo(r.Cert)
	if r.Rotation != nil {
		next := tlsInfo(r.Rotation.Cert)
		info.CertIssuerSubject, info.CertIssuerPublicKey = next.CertIssuerSubject, next.CertIssuerPublicKey
	}
	return info
}

// tlsInfo returns the TLS information for a root certificate. The issuer fields stay empty if the certificate
// cannot be parsed.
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
