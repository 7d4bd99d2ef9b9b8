package nodenet

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"
	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"github.com/shoal-cluster/shoal/cluster"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/ca"
	"github.com/shoal-cluster/shoal/cluster/lib/reconcile"
	"github.com/shoal-cluster/shoal/cluster/rpc"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
)

// RegisterCall is the RPC with which a node that has no session with the leader sends its WireGuard key to a
// manager, and receives the list of relay nodes.
var RegisterCall = rpc.Call[clusterapi.UnderlayNode, Registration]{
	Path: "/shoal/register", Who: rpc.Nodes, Where: rpc.AnyNode, Unreadable: "unreadable registration",
}

// Registration is a manager's response to a node that registers its WireGuard key (RegisterCall).
type Registration struct {
	Position
	Relays []api.UnderlayPeer // Relays includes the responding manager itself.
	Leader swarm.Peer         // Leader is zero if the manager does not know of a leader.
	Term   uint64
	Claim  []byte `json:",omitempty"`
}

const (
	// offlineTime is how long a node waits for a session with the leader before it registers its WireGuard
	// key. A leader election takes less time than this.
	offlineTime = 3 * time.Second
	// askTime is the timeout for one round of requests to the managers.
	askTime = 20 * time.Second
	// maxAsked is the maximum number of addresses that are tried in one round of requests.
	maxAsked = 32
)

// Online is called when a session with the leader starts or ends.
func (o *Outside) Online(yes bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.online != yes {
		o.online, o.problem = yes, nil
		if yes {
			o.sessions++
		}
		o.session.Notify()
	}
}

// Offline reports whether the node is in the WireGuard network and has no session with the leader.
func (o *Outside) Offline() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.view.On() && !o.online
}

// Problem returns the error of the last registration attempt of a node that has no session with the leader,
// or nil if the attempt succeeded.
func (o *Outside) Problem() error {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.problem
}

// ErrRemoved is wrapped in the error that Problem returns when a manager rejects this node.
var ErrRemoved = errors.New(`a manager refuses this node; if the node was removed from the cluster, run "shoal swarm leave" on it and join again`)

// registerWhileOffline registers repeatedly while the node has no session with the leader, until ctx is
// canceled. The node cannot tell whether the managers are down, whether the managers' keys and addresses have
// changed, or whether the managers have an outdated key and address for this node.
func (o *Outside) registerWhileOffline(ctx context.Context) error {
	var due <-chan time.Time
	backoff := reconcile.Backoff{Min: offlineTime, Max: maxPause}
	for {
		if !o.Offline() {
			due = nil
		} else if due == nil {
			due = time.After(jitter(backoff.Peek()))
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-o.session:
			backoff.Reset()
			due = nil
			continue
		case addrs := <-o.hints:
			if err := o.register(ctx, addrs); err != nil {
				o.log.Debug("cannot reach a restored manager", zap.Error(err))
			}
			continue
		case <-due:
		}
		backoff.Next() // Increase the backoff only after the previous delay has passed completely.
		due = nil
		err := o.register(ctx, o.addrs())
		o.mu.Lock()
		news := err != nil && o.problem == nil && !o.online
		if !o.online {
			o.problem = err
		}
		o.mu.Unlock()
		if news && ctx.Err() == nil {
			o.log.Warn("no session with the leader, and no leader answers outside the WireGuard network; retrying", zap.Error(err))
		}
	}
}

// Hint makes the node register with a manager that claims to have replaced the previous managers, using that
// manager's addresses outside the WireGuard network.
func (o *Outside) Hint(endpoints []netip.AddrPort) {
	var addrs []string
	for _, e := range o.View().UsableEndpoints(endpoints) {
		addrs = append(addrs, e.String())
	}
	if len(addrs) == 0 {
		return
	}
	select {
	case o.hints <- addrs:
	default: // Dropping the hint is safe, because the manager sends its addresses repeatedly.
	}
}

// addrs returns the addresses outside the WireGuard network through which a manager may be reachable: first
// the addresses that the user specified, then the best address of each relay, then the relays' other
// addresses.
func (o *Outside) addrs() []string {
	o.mu.Lock()
	defer o.mu.Unlock()
	all := slices.Clone(o.names)
	for _, c := range o.contacts {
		all = append(all, c.Addr.String())
	}
	for i := range api.MaxEndpoints {
		for _, p := range o.view.Peers {
			if i < len(p.Endpoints) && (p.Relay || slices.ContainsFunc(o.contacts, func(c Contact) bool { return c.NodeID == p.NodeID })) {
				all = append(all, p.Endpoints[i].String())
			}
		}
	}
	all = unique(all)
	return all[:min(len(all), maxAsked)]
}

// keyAndEndpoints returns what other nodes need to reach this node. ok is false until the node has a WireGuard key.
func (n *Network) keyAndEndpoints() (self clusterapi.UnderlayNode, ok bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return clusterapi.UnderlayNode{Key: n.private.PublicKey().String(), Endpoints: n.endpoints}, n.private != wgtypes.Key{}
}

// register sends this node's WireGuard key to the leader. Every manager that answers along the way also
// returns the list of relays.
func (o *Outside) register(ctx context.Context, addrs []string) error {
	self, _ := o.keyAndEndpoints()
	_, err := AskLeader(ctx, o, addrs, o.Credentials.ClientConfig, func(ctx context.Context, conn *tls.Conn) (r Registration, err error) {
		t := rpc.Over(conn)
		defer t.CloseIdleConnections()
		if r, err = RegisterCall.Ask(ctx, rpc.ToHost(t, "manager"), self); errdefs.IsPermissionDenied(err) {
			return r, fmt.Errorf("%w: %w", ErrRemoved, err)
		} else if err != nil {
			return r, err
		}
		return r, o.applyRegistration(cluster.ViaOf(conn).NodeID, r)
	})
	return err
}

// applyRegistration applies a manager's response to a registration. It returns nil only if the response came from the leader.
func (o *Outside) applyRegistration(managerID string, r Registration) error {
	leads := r.Leader.NodeID == managerID
	if leads {
		if ok, _ := o.Follow(r.Term, r.Claim); !ok {
			return fmt.Errorf("manager %s was replaced by other managers", managerID)
		}
	}
	o.mu.Lock()
	current := !r.before(o.view.Position)
	o.replace(o.view.withRelays(r.Position, r.Relays))
	o.mu.Unlock()
	if r.Leader.NodeID == "" {
		return fmt.Errorf("manager %s does not know of any leader", managerID)
	}
	if current && r.Leader.NodeID != o.cfg.NodeID {
		o.Moved(r.Leader.NodeID, r.Leader.Addr)
	}
	if !leads {
		return &rpc.NotLeaderError{NodeID: r.Leader.NodeID, Addr: r.Leader.Addr}
	}
	return nil
}

// AskLeader calls ask with connections to managers outside the WireGuard network, until a call succeeds. It
// connects through the nodes at addrs, or through all known nodes if addrs is nil. If a manager names the
// leader, the leader is tried next. The config function returns this node's TLS configuration.
func AskLeader[T any](
	ctx context.Context,
	o *Outside,
	addrs []string,
	config func(protocol string, expect ca.Peer) *tls.Config,
	ask func(context.Context, *tls.Conn) (T, error),
) (answer T, err error) {
	if addrs == nil {
		addrs = o.addrs()
	}
	ctx, cancel := context.WithTimeout(ctx, askTime)
	defer cancel()
	one := func(ctx context.Context, addr, managerID string) (answer T, err error) {
		conn, via, err := cluster.DialThrough(ctx, addr, managerID,
			o.Credentials.NoCertConfig(cluster.ProtocolForward, ca.Peer{}), config(cluster.ProtocolHTTP, ca.Peer{NodeID: managerID, Role: ca.RoleManager}))
		if err != nil {
			return answer, err
		}
		defer closeWith(ctx, conn)()
		o.recordContact(addr, via)
		return ask(ctx, conn)
	}
	answers, err := race(ctx, addrs, func(ctx context.Context, addr string) (T, error) {
		answer, err := one(ctx, addr, "")
		if other, ok := errors.AsType[*rpc.NotLeaderError](err); ok {
			return one(ctx, addr, other.NodeID)
		}
		return answer, err
	})
	if err != nil {
		return answer, err
	}
	return answers[0], nil
}

// recordContact records which node answered at an address, if the user specified that address.
func (n *Network) recordContact(addr string, via cluster.Via) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if c := (Contact{addr, via}); slices.Contains(n.names, addr) && !slices.Contains(n.contacts, c) {
		n.contacts = append(slices.DeleteFunc(slices.Clone(n.contacts), func(o Contact) bool { return o.Name == addr }), c)
		n.changed.Notify()
	}
}
