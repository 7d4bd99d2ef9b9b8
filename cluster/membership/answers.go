package membership

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"shoal/cluster"
	"shoal/cluster/ca"
	"shoal/cluster/clusterapi"
	"shoal/cluster/nodenet"
	"shoal/cluster/rpc"
)

// Endpoints of managers for membership.
const (
	PathJoin     = "/shoal/join"
	PathToken    = "/shoal/token"
	PathRenew    = "/shoal/renew"
	PathExpired  = "/shoal/renew-expired"
	PathLeave    = "/shoal/leave"
	PathProgress = "/shoal/progress"
	PathLock     = "/shoal/lock"
)

// AnswerJoin admits a new node.
func (m *Manager) AnswerJoin(r *http.Request) (any, error) {
	var a clusterapi.JoinRequest
	if err := json.NewDecoder(r.Body).Decode(&a); err != nil {
		return nil, invalid("unreadable application: %v", err)
	}
	if host, _, err := net.SplitHostPort(a.Addr); err != nil || net.ParseIP(host) == nil {
		return nil, invalid("address %q of the new node is not host:port", a.Addr)
	}
	if a.Underlay != nil {
		m.admitting.Lock()
		defer m.admitting.Unlock()
	}
	adm, err := clusterapi.Admit(r.Context(), m.cfg.Control, a)
	if err == nil && adm.NodeID != "" {
		m.cfg.Log.Info("node joined", zap.String("node", adm.NodeID), zap.String("role", string(adm.Role)), zap.String("addr", a.Addr))
	}
	return adm, err
}

// ScreenJoin refuses a machine that could not follow this manager to the leader.
func (m *Manager) ScreenJoin(r *http.Request) error {
	var a clusterapi.JoinRequest
	if cl := m.Store.View().Cluster(); cl == nil || !cl.Underlay.On() || json.NewDecoder(r.Body).Decode(&a) != nil {
		return nil
	}
	return clusterapi.CheckKnowsUnderlay(a.Features)
}

// AnswerToken returns the role that a join token is for, as a JSON string.
func (m *Manager) AnswerToken(r *http.Request) (any, error) {
	var token string
	if err := json.NewDecoder(r.Body).Decode(&token); err != nil {
		return nil, invalid("unreadable token: %v", err)
	}
	return clusterapi.TokenRole(m.cfg.Control, token)
}

// AnswerRenew renews the certificate of a node that authenticates with its current
// one.
func (m *Manager) AnswerRenew(r *http.Request) (any, error) {
	nodeID, err := rpc.Identify(r)
	if err != nil {
		return nil, err
	}
	request, err := io.ReadAll(r.Body)
	if err != nil {
		return nil, err
	}
	return clusterapi.Renew(r.Context(), m.cfg.Control, nodeID, ca.KeyID(r.TLS.PeerCertificates[0]), request)
}

// AnswerExpired renews an expired certificate. It is open to unauthenticated
// connections, because the port does not accept an expired certificate;
// clusterapi.RenewExpired verifies the proof instead.
func (m *Manager) AnswerExpired(r *http.Request) (any, error) {
	var p ca.Proof
	if err := json.NewDecoder(r.Body).Decode(&p); err != nil {
		return nil, invalid("unreadable proof: %v", err)
	}
	adm, err := clusterapi.RenewExpired(r.Context(), m.cfg.Control, r.TLS, &p)
	if err == nil {
		m.cfg.Log.Info("node with an expired certificate proved its key and got a new one", zap.String("node", adm.NodeID))
	}
	return adm, err
}

// AnswerLeave records that a node leaves. It answers a manager once raft's servers are
// without it: the manager then stops, and must not count in any quorum.
func (m *Manager) AnswerLeave(r *http.Request) (any, error) {
	nodeID, err := rpc.Identify(r)
	if err != nil {
		return nil, err
	}
	if err := clusterapi.LeaveNode(r.Context(), m.cfg.Control, nodeID); err != nil {
		return nil, err
	}
	tick := time.NewTicker(leaderPoll)
	defer tick.Stop()
	for slices.ContainsFunc(m.cfg.Raft.Stats().Servers, func(s cluster.Server) bool { return s.NodeID == nodeID }) {
		select {
		case <-tick.C:
		case <-r.Context().Done():
			return nil, r.Context().Err()
		}
		if !m.Leading() {
			return nil, errdefs.ErrUnavailable.WithMessage("the leader changed before the node was removed from raft")
		}
	}
	return struct{}{}, nil
}

// AnswerProgress returns the index up to which this manager has applied the log.
func (m *Manager) AnswerProgress(*http.Request) (any, error) {
	return m.Applied(), nil
}

// AnswerLock returns the epoch of the lock on this manager's disk.
func (m *Manager) AnswerLock(*http.Request) (any, error) { return m.cfg.KeyStore.epoch(), nil }

// Renew requests a new certificate from the leader with the current one.
func Renew(ctx context.Context, c *rpc.Client, request []byte) (ca.Bundle, error) {
	var adm clusterapi.NodeCredentials
	err := c.AskLeader(ctx, PathRenew, request, &adm)
	return ca.Bundle{CAPEM: adm.Roots, CertPEM: adm.Cert}, err
}

// RenewExpired requests a new certificate from the leader with a proof of the
// current key. The proof is bound to one connection, so it connects first.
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

// RenewExpiredOutside is RenewExpired for a node whose WireGuard network may not work either: it has been away
// for long.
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
	t := rpc.Over(conn) // the connection that the proof is bound to
	defer t.CloseIdleConnections()
	var adm clusterapi.NodeCredentials
	err = rpc.Ask(ctx, t, http.MethodPost, "https://"+conn.RemoteAddr().String()+PathExpired, proof, &adm)
	return ca.Bundle{CAPEM: adm.Roots, CertPEM: adm.Cert}, err
}
