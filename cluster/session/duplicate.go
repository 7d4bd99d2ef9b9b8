package session

import (
	"context"
	"fmt"
	"net/http"
	"net/netip"
	"time"

	"github.com/containerd/errdefs"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// PathIdentity is the endpoint at which a machine without a session asks whether another machine uses the
// same node identity, or reports that it was rejected as a duplicate.
const PathIdentity = "/shoal/identity"

const (
	// DuplicateReportInterval is how often a machine that was rejected for a duplicate node identity tells
	// the leader that it still exists.
	DuplicateReportInterval = 20 * time.Second
	// duplicateExpiry is how long the leader remembers a machine with a duplicate node identity after the
	// machine's last report.
	duplicateExpiry = 3 * DuplicateReportInterval
)

// IdentityRequest is the request at PathIdentity.
type IdentityRequest struct {
	Addr    netip.Addr // the IP address that identifies the machine to users
	Machine api.Machine
	Refused bool `json:",omitempty"`
}

// IdentityAnswer is the answer at PathIdentity.
type IdentityAnswer struct {
	// Holder is the IP address of another machine that has the node's session; "" if none was found.
	Holder string `json:",omitempty"`
}

// AnswerIdentity serves PathIdentity.
func (s *Server) AnswerIdentity(r *http.Request, request IdentityRequest) (IdentityAnswer, error) {
	nodeID, err := s.cfg.Identify(r)
	if err != nil {
		return IdentityAnswer{}, err
	}
	if !request.Addr.IsValid() {
		return IdentityAnswer{}, errdefs.ErrInvalidArgument.WithMessage("the node identity request has no Addr field")
	}
	open, monitor := s.sessionOf(nodeID)
	n, member := s.cfg.Store.View().Nodes.Get(nodeID)
	switch {
	case monitor == nil || !member:
		return IdentityAnswer{}, errdefs.ErrUnavailable.WithMessage("this manager is not the leader, or does not know the node")
	case request.Refused:
		monitor.noteDuplicate(r.Context(), nodeID, request.Addr.WithZone("").String())
	case s.isHeldByOther(r.Context(), open, request.Machine):
		return IdentityAnswer{Holder: n.MachineAddr()}, nil
	}
	return IdentityAnswer{}, nil
}

// isHeldByOther reports whether the node's open session is responsive and belongs to a different machine than
// the asking one. The asking machine may be connecting at the same time, so its own session does not count.
// The leader's own host is never rejected; see admit. open may be nil.
func (s *Server) isHeldByOther(ctx context.Context, open *conn, asker api.Machine) bool {
	if open == nil || open.candidate.Machine.Boot == asker.Boot || s.isOwnHost(asker) || !s.answers(ctx, open.nodeID) {
		return false
	}
	answered, _ := s.sessionOf(open.nodeID)
	return answered == open
}

// noteDuplicate records that a second machine uses a node's identity. If there are several such machines,
// only the first one is recorded.
func (p *heartbeatMonitor) noteDuplicate(ctx context.Context, nodeID, addr string) {
	var stored bool
	err := p.store.Update(ctx, func(tx *store.Tx) error {
		n, ok := tx.Nodes.Get(nodeID)
		stored = ok && n.Duplicate.Addr == ""
		if stored || ok && n.Duplicate.Addr == addr {
			p.mu.Lock()
			p.duplicates[nodeID] = time.Now()
			p.mu.Unlock()
		}
		if !stored {
			return nil
		}
		n = api.Clone(n)
		n.Duplicate = api.Duplicate{Addr: addr, Since: time.Now().UTC()}
		return tx.Put(n)
	})
	switch {
	case err != nil:
		p.log.Warn("cannot record that a node was cloned", zap.String("node", nodeID), zap.Error(err))
	case stored:
		p.log.Warn("refused a second machine with the identity of a node", zap.String("node", nodeID), zap.String("addr", addr))
	}
}

// duplicateIsGone reports whether a second machine that uses a node's identity has stopped reporting. A new
// leader starts the timeout at its first check. The caller must hold p.mu.
func (p *heartbeatMonitor) duplicateIsGone(n *api.Node, now time.Time) bool {
	if n.Duplicate.Addr == "" {
		return false
	}
	last, ok := p.duplicates[n.ID]
	if !ok {
		p.duplicates[n.ID] = now
		return false
	}
	return now.Sub(last) > duplicateExpiry
}

// clearDuplicate removes the record that a second machine uses a node's identity.
func (p *heartbeatMonitor) clearDuplicate(ctx context.Context, nodeID string) error {
	p.mu.Lock()
	delete(p.duplicates, nodeID)
	p.mu.Unlock()
	err := p.store.Update(ctx, func(tx *store.Tx) error {
		n, ok := tx.Nodes.Get(nodeID)
		if !ok {
			return nil
		}
		n = api.Clone(n)
		n.Duplicate = api.Duplicate{}
		return tx.Put(n)
	})
	if err != nil {
		return fmt.Errorf("record that the clone of node %s is gone: %w", nodeID, err)
	}
	return nil
}
