package membership

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster"
	"github.com/shoal-cluster/shoal/cluster/ca"
	"github.com/shoal-cluster/shoal/cluster/rpc"
	"github.com/shoal-cluster/shoal/internal/nodenet"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
)

// These are the HTTP endpoints that managers serve for cluster membership.
var (
	JoinCall = rpc.Call[clusterapi.JoinRequest, clusterapi.NodeCredentials]{
		Path: "/shoal/join", Who: rpc.Anyone, Where: rpc.Leader, Unreadable: "unreadable application",
	}
	TokenCall = rpc.Call[string, swarm.NodeRole]{
		Path: "/shoal/token", Who: rpc.Anyone, Where: rpc.Leader, Unreadable: "unreadable token",
	}
	RenewCall = rpc.Call[[]byte, clusterapi.NodeCredentials]{
		Path: "/shoal/renew", Who: rpc.Nodes, Where: rpc.Leader,
	}
	ExpiredCall = rpc.Call[ca.Proof, clusterapi.NodeCredentials]{
		Path: "/shoal/renew-expired", Who: rpc.Anyone, Where: rpc.Leader, Unreadable: "unreadable proof",
	}
	LeaveCall = rpc.Call[rpc.None, rpc.None]{
		Path: "/shoal/leave", Who: rpc.Nodes, Where: rpc.Leader,
	}
	// MayLeaveCall fails with api.ReasonNodeHasData if the node has the last copy of any data. It needs a leader with api.Version07.
	MayLeaveCall = rpc.Call[rpc.None, rpc.None]{
		Path: "/shoal/may-leave", Who: rpc.Nodes, Where: rpc.Leader,
	}
	ProgressCall = rpc.Call[rpc.None, uint64]{
		Method: http.MethodGet, Path: "/shoal/progress", Who: rpc.OnlyManagers, Where: rpc.AnyNode,
	}
	LockCall = rpc.Call[rpc.None, uint64]{
		Method: http.MethodGet, Path: "/shoal/lock", Who: rpc.OnlyManagers, Where: rpc.AnyNode,
	}
)

// AnswerJoin handles the request of a new node to join the cluster.
func (m *Manager) AnswerJoin(r *http.Request, a clusterapi.JoinRequest) (clusterapi.NodeCredentials, error) {
	if host, _, err := net.SplitHostPort(a.Addr); err != nil || net.ParseIP(host) == nil {
		return clusterapi.NodeCredentials{}, invalid("address %q of the new node is not host:port", a.Addr)
	}
	if a.Underlay != nil {
		m.admitting.Lock()
		defer m.admitting.Unlock()
	}
	adm, err := clusterapi.Admit(r.Context(), m.cfg.Control, a)
	if err == nil && adm.NodeID != "" {
		m.cfg.Log.Info("node joined", zap.String("node", adm.NodeID), zap.String("role", string(adm.Role)), zap.String("addr", a.Addr))
	}
	return issued(adm, err)
}

// AnswerToken returns the role that a join token is for, as a JSON string.
func (m *Manager) AnswerToken(_ *http.Request, token string) (swarm.NodeRole, error) {
	return clusterapi.TokenRole(m.cfg.Control, token)
}

// AnswerRenew renews the certificate of a node that authenticates with its current certificate.
func (m *Manager) AnswerRenew(r *http.Request, request []byte) (clusterapi.NodeCredentials, error) {
	nodeID, err := rpc.Identify(r)
	if err != nil {
		return clusterapi.NodeCredentials{}, err
	}
	return issued(clusterapi.Renew(r.Context(), m.cfg.Control, nodeID, ca.KeyID(r.TLS.PeerCertificates[0]), request))
}

// issued converts the result of issuing node credentials into an RPC response. The response is a value
// instead of a pointer, so a caller never gets nil.
func issued(credentials *clusterapi.NodeCredentials, err error) (clusterapi.NodeCredentials, error) {
	if err != nil {
		return clusterapi.NodeCredentials{}, err
	}
	return *credentials, nil
}

// AnswerExpired renews an expired node certificate. The endpoint is open to unauthenticated connections,
// because the TLS port rejects expired certificates. Instead, clusterapi.RenewExpired verifies the node's
// proof that it holds its private key.
func (m *Manager) AnswerExpired(r *http.Request, p ca.Proof) (clusterapi.NodeCredentials, error) {
	adm, err := clusterapi.RenewExpired(r.Context(), m.cfg.Control, r.TLS, &p)
	if err == nil {
		m.cfg.Log.Info("renewed a node's expired certificate after verifying its key", zap.String("node", adm.NodeID))
	}
	return issued(adm, err)
}

// AnswerMayLeave returns an error if the cluster would lose data with a node that wants to leave.
func (m *Manager) AnswerMayLeave(_ context.Context, nodeID string, _ rpc.None) (rpc.None, error) {
	return rpc.None{}, clusterapi.CheckLeave(m.cfg.Control, nodeID)
}

// AnswerLeave records that a node is leaving the cluster. If the node is a manager, the response is sent only
// after it has been removed from the raft configuration, because the manager then stops and must no longer
// count toward the quorum.
func (m *Manager) AnswerLeave(ctx context.Context, nodeID string, _ rpc.None) (rpc.None, error) {
	if err := clusterapi.LeaveNode(ctx, m.cfg.Control, nodeID); err != nil {
		return rpc.None{}, err
	}
	tick := time.NewTicker(leaderPoll)
	defer tick.Stop()
	for slices.ContainsFunc(m.cfg.Raft.Stats().Servers, func(s cluster.Server) bool { return s.NodeID == nodeID }) {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return rpc.None{}, ctx.Err()
		}
		if !m.Leading() {
			return rpc.None{}, errdefs.ErrUnavailable.WithMessage("the leader changed before the node was removed from raft")
		}
	}
	return rpc.None{}, nil
}

// AnswerProgress returns the index of the last raft log entry that this manager has applied.
func (m *Manager) AnswerProgress(*http.Request, rpc.None) (uint64, error) {
	return m.Applied(), nil
}

// AnswerLock returns the epoch (version) of the autolock setting that protects the data key on this manager's disk.
func (m *Manager) AnswerLock(*http.Request, rpc.None) (uint64, error) {
	return m.cfg.KeyStore.epoch(), nil
}

// Renew requests a new node certificate from the leader, authenticating with the current certificate.
func Renew(ctx context.Context, c *rpc.Client, request []byte) (ca.Bundle, error) {
	adm, err := RenewCall.Ask(ctx, c.ToLeader, request)
	return ca.Bundle{CAPEM: adm.Roots, CertPEM: adm.Cert}, err
}

// RenewExpired requests a new node certificate from the leader by proving possession of the current private
// key. The proof is bound to one TLS connection, so the function connects before it creates the proof.
func RenewExpired(ctx context.Context, c *rpc.Client, port *cluster.Port, creds *ca.Credentials, request []byte) (ca.Bundle, error) {
	var bundle ca.Bundle
	err := c.EachManager(ctx, func(p swarm.Peer) error {
		conn, err := port.DialExpired(ctx, p.Addr, ca.Peer{NodeID: p.NodeID, Role: ca.RoleManager})
		if err != nil {
			return err
		}
		defer conn.Close()
		bundle, err = prove(ctx, conn, creds, request)
		return err
	})
	return bundle, err
}

// RenewExpiredOutside is like RenewExpired, but connects outside the WireGuard network. It is for a node that
// has been down for so long that its WireGuard configuration may no longer work either.
func RenewExpiredOutside(ctx context.Context, o *nodenet.Outside, request []byte) (ca.Bundle, error) {
	return nodenet.AskLeader(ctx, o, nil, o.Credentials.NoCertConfig, func(ctx context.Context, conn *tls.Conn) (ca.Bundle, error) {
		return prove(ctx, conn, o.Credentials, request)
	})
}

func prove(ctx context.Context, conn *tls.Conn, creds *ca.Credentials, request []byte) (ca.Bundle, error) {
	proof, err := creds.Prove(new(conn.ConnectionState()), request)
	if err != nil {
		return ca.Bundle{}, err
	}
	t := rpc.Over(conn) // The request must use the TLS connection that the proof is bound to.
	defer t.CloseIdleConnections()
	adm, err := ExpiredCall.Ask(ctx, rpc.ToHost(t, conn.RemoteAddr().String()), *proof)
	return ca.Bundle{CAPEM: adm.Roots, CertPEM: adm.Cert}, err
}
