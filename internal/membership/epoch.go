package membership

import (
	"bytes"
	"context"
	"encoding/json"
	"net/http"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/ca"
	"github.com/shoal-cluster/shoal/cluster/lib/hostnet"
	"github.com/shoal-cluster/shoal/cluster/rpc"
)

// FollowedEpoch decides which managers this node accepts: the managers of the highest cluster epoch that the
// node knows. An epoch is a generation of the cluster, and a new epoch begins after a restore or a forced new
// cluster. FollowedEpoch stores those managers' signed claim to their epoch, and uses the claim to prove to
// managers of earlier epochs that they have been replaced.
type FollowedEpoch struct {
	record      *Record
	credentials *ca.Credentials // credentials is nil in some tests. In that case, epoch claims are neither created nor checked.
	network     hostnet.Network
	log         *zap.Logger
	// offlineSince is when this node started or lost its last session. It holds nil while the node has a session.
	offlineSince *atomic.Pointer[time.Time]
	// State, if set, returns the desired state that this node has applied most recently, or nil before the first one.
	State func() *api.NodeState
	// Leader, if set, returns the manager with which this node has begun its last session.
	Leader func() swarm.Peer
	// Elsewhere, if set, is called with the external addresses of a manager that cannot be reached through
	// the WireGuard network.
	Elsewhere func([]netip.AddrPort)
}

// FollowedEpoch returns the object that decides which managers the node follows.
func (p *Plan) FollowedEpoch(log *zap.Logger) FollowedEpoch {
	a := FollowedEpoch{record: p.Record, credentials: p.Credentials, network: p.Network, log: log, offlineSince: new(atomic.Pointer[time.Time])}
	a.Online(false)
	return a
}

// Online records whether this node has a session with the leader.
func (a FollowedEpoch) Online(yes bool) {
	if yes {
		a.offlineSince.Store(nil)
		return
	}
	now := time.Now()
	a.offlineSince.CompareAndSwap(nil, &now) // Each failed attempt to connect reports false again.
}

// Follow reports whether this node may accept a leader with the given raft term. If the managers of a newer
// cluster epoch (generation) have replaced that leader, Follow returns false and the signed proof (claim) of
// those managers. It is the Follow callback in session.ClientConfig.
func (a FollowedEpoch) Follow(term uint64, claim []byte) (ok bool, instead []byte) {
	e := cluster.EpochOf(term)
	known, theirs := a.record.followedEpoch()
	if e.ReplacedBy(known) {
		return false, theirs
	}
	a.record.followed.Store(true)
	// A later claim for the same epoch may be signed with a certificate from a new root CA. Store it, because
	// managers that no longer trust the old root CA can verify only the later claim.
	if e > known || e == known && len(claim) > 0 && !bytes.Equal(claim, theirs) {
		a.learn(e, claim)
	}
	return true, nil
}

// claim returns the signed epoch claim that this manager presents when it is the leader in the given raft term.
func (a FollowedEpoch) claim(term uint64) []byte {
	e := cluster.EpochOf(term)
	if e == 0 || a.credentials == nil {
		return nil // The cluster's first epoch does not replace another epoch, so no claim is needed.
	}
	c, err := a.credentials.Claim(uint64(e))
	if err != nil {
		a.log.Error("cannot sign the claim that proves to former managers that this manager has replaced them", zap.Error(err))
		return nil
	}
	raw, _ := json.Marshal(c) // Marshaling cannot fail, because the claim contains only numbers and bytes.
	return raw
}

// Receive stores an epoch claim that another node created or forwarded, if the claim is valid and newer than
// the known epoch. It returns the identity of the signer and the claimed epoch.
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
		a.log.Warn("another node sent an invalid claim that new managers have replaced the previous managers", zap.Error(err))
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
		a.log.Error("cannot save which managers this node follows; after a restart it may follow former managers", zap.Error(err))
	}
}

// EpochCall is the request with which a manager and another node compare their cluster epochs (generations),
// to find out whether the manager has been replaced. Every node serves this request.
var EpochCall = rpc.Call[EpochMessage, EpochMessage]{
	Path: "/shoal/epoch", Who: rpc.Certified, Where: rpc.AnyNode, Unreadable: "unreadable epoch of a manager",
}

// EpochMessage is both the request and the response when a manager and a node compare their cluster epochs
// (generations). In a response, only Claim and Leader are set.
type EpochMessage struct {
	Addr  string `json:",omitempty"` // Addr is the host:port of the sending manager, if that manager is the leader.
	Claim []byte `json:",omitempty"`
	Index uint64 `json:",omitempty"` // Index is the raft index of the leader's state.
	// Endpoints are the external addresses of a manager in a WireGuard network. They are sent while nodes
	// have not yet found that manager.
	Endpoints []netip.AddrPort `json:",omitempty"`
	// Leader is the manager with which the responding node has a session.
	Leader swarm.Peer `json:",omitzero"`
}

// AnswerEpoch returns the handler through which this node learns that a manager has replaced earlier
// managers, and informs a manager that it has been replaced. Any node with a certificate of the cluster may
// call it, because a replaced manager may also have been removed from the cluster, and because claims are
// signed and can be verified on their own.
func (a FollowedEpoch) AnswerEpoch(known *rpc.Managers) func(*http.Request, EpochMessage) (EpochMessage, error) {
	return func(r *http.Request, g EpochMessage) (EpochMessage, error) {
		id, err := ca.PeerIdentity(r.TLS)
		if err != nil {
			return EpochMessage{}, err
		}
		addr, err := netip.ParseAddrPort(g.Addr)
		// The manager's address inside the WireGuard network may still route to the manager that it replaces.
		if len(g.Endpoints) > 0 {
			if id.Role == ca.RoleManager && a.Elsewhere != nil {
				a.Elsewhere(g.Endpoints)
			}
		} else if err == nil && id.Role == ca.RoleManager && len(g.Claim) > 0 && reaches(r.Context(), a.network, addr) {
			by, e := a.Receive(g.Claim)
			highest, _ := a.record.followedEpoch()
			if by.NodeID == id.NodeID && !e.ReplacedBy(highest) {
				known.Announced(id.NodeID, addr.String())
			}
		} else if err == nil && a.isNewLeaderOfFirstEpoch(known, id, g) {
			// A session may begin while the node tests the connection.
			if reaches(r.Context(), a.network, addr) && a.hasLostManagers() {
				known.Announced(id.NodeID, addr.String())
			}
		}
		_, claim := a.record.followedEpoch()
		answer := EpochMessage{Claim: claim}
		if a.Leader != nil && a.offlineSince.Load() == nil {
			answer.Leader = a.Leader()
		}
		return answer, nil
	}
}

// isNewLeaderOfFirstEpoch reports whether a leader that has no claim probably became a manager while this node
// had no session. If the managers that this node knows have all been demoted or removed since, no other node
// names that leader. A clone or an old snapshot of a current or former manager may also lead alone and announce
// itself. The node would remove its newer tasks if it followed such a leader.
func (a FollowedEpoch) isNewLeaderOfFirstEpoch(known *rpc.Managers, id ca.Identity, g EpochMessage) bool {
	highest, _ := a.record.followedEpoch()
	if id.Role != ca.RoleManager || len(g.Claim) > 0 || highest != 0 {
		return false
	}
	_, isKnown := known.Addr(id.NodeID)
	if isKnown || slices.Contains(known.Former(), id.NodeID) {
		return false
	}
	// The node does not know all former managers: it may have been offline, or its saved list may be incomplete.
	return g.Index > a.appliedIndex() && a.hasLostManagers()
}

// appliedIndex returns the raft index of the last state that a leader has sent since this node started, or 0.
func (a FollowedEpoch) appliedIndex() uint64 {
	if a.State == nil {
		return 0
	}
	if s := a.State(); s != nil {
		return s.Index
	}
	return 0
}

// unknownLeaderDelay is how long a node must have been without a session before it accepts an unknown leader.
// An election, or a restart of the leader or of this node, takes less time.
const unknownLeaderDelay = 15 * time.Second

// hasLostManagers reports whether this node has had no session for unknownLeaderDelay.
func (a FollowedEpoch) hasLostManagers() bool {
	since := a.offlineSince.Load()
	return since != nil && time.Since(*since) >= unknownLeaderDelay
}

// reachTime is the timeout for connecting to a manager. It is shorter than askTime, which is how long the
// requesting manager waits for the response.
const reachTime = askTime / 2

// reaches reports whether this node can connect to a manager. A backup may be restored in a place that nodes
// cannot reach, such as a test VM. Nodes must not leave a working manager for a manager that they can never
// connect to.
func reaches(ctx context.Context, network hostnet.Network, manager netip.AddrPort) bool {
	ctx, cancel := context.WithTimeout(ctx, reachTime)
	defer cancel()
	c, err := hostnet.Or(network).Dial(ctx, "tcp", manager.String())
	if err != nil {
		return false
	}
	_ = c.Close()
	return true
}

// learn saves the highest cluster epoch that this node knows, together with the latest claim from the
// managers of that epoch.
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
