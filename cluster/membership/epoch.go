package membership

import (
	"bytes"
	"context"
	"encoding/json"
	"net"
	"net/http"
	"net/netip"

	"go.uber.org/zap"

	"shoal/cluster"
	"shoal/cluster/ca"
	"shoal/cluster/rpc"
)

// FollowedEpoch decides which managers this node follows: those of the highest epoch that it has
// heard of. It keeps their claim, with which it convinces managers of earlier ones.
type FollowedEpoch struct {
	record      *Record
	credentials *ca.Credentials // nil in some tests: then there are no claims
	log         *zap.Logger
	// Elsewhere, if set, receives the outer addresses of a manager that the WireGuard network does not reach.
	Elsewhere func([]netip.AddrPort)
}

// FollowedEpoch returns what decides whom the node follows.
func (p *Plan) FollowedEpoch(log *zap.Logger) FollowedEpoch {
	return FollowedEpoch{record: p.Record, credentials: p.Credentials, log: log}
}

// Follow implements session.ClientConfig.
func (a FollowedEpoch) Follow(term uint64, claim []byte) (ok bool, instead []byte) {
	e := cluster.EpochOf(term)
	known, theirs := a.record.followedEpoch()
	if e.ReplacedBy(known) {
		return false, theirs
	}
	a.record.followed.Store(true)
	// A later claim of the same epoch may be by a certificate of a new root: managers that do
	// not trust the old one any more can check only that.
	if e > known || e == known && len(claim) > 0 && !bytes.Equal(claim, theirs) {
		a.learn(e, claim)
	}
	return true, nil
}

// claim returns what this manager shows if it leads in a term.
func (a FollowedEpoch) claim(term uint64) []byte {
	e := cluster.EpochOf(term)
	if e == 0 || a.credentials == nil {
		return nil // it is the cluster's first, and replaces no other
	}
	c, err := a.credentials.Claim(uint64(e))
	if err != nil {
		a.log.Error("cannot prove to former managers that this one has replaced them", zap.Error(err))
		return nil
	}
	raw, _ := json.Marshal(c) // has only numbers and bytes
	return raw
}

// Receive remembers a claim that another node made or passed on, if it is true and newer. It
// returns who made it, and for which epoch.
func (a FollowedEpoch) Receive(raw []byte) (by ca.Identity, e cluster.Epoch) {
	if len(raw) == 0 || a.credentials == nil {
		return by, 0
	}
	var c ca.Claim
	err := json.Unmarshal(raw, &c)
	if err == nil {
		by, err = a.credentials.Check(&c)
	}
	if err != nil {
		a.log.Warn("another node names managers that do not prove that they replaced others", zap.Error(err))
		return by, 0
	}
	e = cluster.Epoch(c.Epoch)
	if known, _ := a.record.followedEpoch(); e > known {
		a.learn(e, raw)
	}
	return by, e
}

func (a FollowedEpoch) learn(e cluster.Epoch, claim []byte) {
	if err := a.record.learn(e, claim); err != nil {
		a.log.Error("cannot save which managers this node follows; after a restart it may follow former ones", zap.Error(err))
	}
}

// PathEpoch is the endpoint of every node with which it and a manager compare epochs.
const PathEpoch = "/shoal/epoch"

// epochMessage is the request, and its answer, which has only a claim.
type epochMessage struct {
	Addr  string `json:",omitempty"` // host:port of the manager, which leads
	Claim []byte `json:",omitempty"`
	// Endpoints are the outer addresses of a manager in a WireGuard network that nodes have not found yet.
	Endpoints []netip.AddrPort `json:",omitempty"`
}

// AnswerEpoch learns of a manager that has replaced others, and tells one that was replaced.
// Any node with a certificate of the cluster may ask: a manager that was replaced may have been
// removed as well, and a claim proves itself.
func (a FollowedEpoch) AnswerEpoch(known *rpc.Managers) func(r *http.Request) (any, error) {
	return func(r *http.Request) (any, error) {
		id, err := ca.PeerIdentity(r.TLS)
		if err != nil {
			return nil, err
		}
		var g epochMessage
		if err := json.NewDecoder(r.Body).Decode(&g); err != nil {
			return nil, invalid("unreadable epoch of manager %s", id.NodeID)
		}
		addr, err := netip.ParseAddrPort(g.Addr)
		if len(g.Endpoints) > 0 { // the address inside may still lead to the manager that this one replaces
			if id.Role == ca.RoleManager && a.Elsewhere != nil {
				a.Elsewhere(g.Endpoints)
			}
		} else if err == nil && id.Role == ca.RoleManager && len(g.Claim) > 0 && reaches(r.Context(), addr) {
			by, e := a.Receive(g.Claim)
			highest, _ := a.record.followedEpoch()
			if by.NodeID == id.NodeID && !e.ReplacedBy(highest) {
				known.Announced(id.NodeID, addr.String())
			}
		}
		_, claim := a.record.followedEpoch()
		return epochMessage{Claim: claim}, nil
	}
}

// reachTime bounds how long a manager may take to accept a connection. The manager that asks
// waits for askTime.
const reachTime = askTime / 2

// reaches reports whether this node can connect to a manager. A backup may be restored where
// nodes cannot, as in a virtual machine for a test: they must not leave a manager that works
// for one that they never find.
func reaches(ctx context.Context, manager netip.AddrPort) bool {
	c, err := (&net.Dialer{Timeout: reachTime}).DialContext(ctx, "tcp", manager.String())
	if err != nil {
		return false
	}
	_ = c.Close()
	return true
}

// learn saves the highest epoch that this node has heard of, with its managers' latest claim.
func (r *Record) learn(e cluster.Epoch, claim []byte) error {
	defer r.learned.Notify()
	return r.Change(func(id *Identity) {
		if e >= id.Epoch {
			id.Epoch, id.Claim = e, claim
		}
	})
}

func (r *Record) followedEpoch() (highest cluster.Epoch, claim []byte) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.id.Epoch, r.id.Claim
}
