package nodenet

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"shoal/cluster"
	"shoal/cluster/ca"
	"shoal/cluster/clusterapi"
	"shoal/cluster/rpc"
	"shoal/internal/api"
)

// PathRegister is where a node without a session tells a manager its key, and gets the relays.
const PathRegister = "/shoal/register"

// Registration is a manager's answer.
type Registration struct {
	Position
	Relays []api.UnderlayPeer // with the manager itself
	Leader swarm.Peer         // zero if it knows none
	Term   uint64
	Claim  []byte `json:",omitempty"`
}

const (
	// offlineTime is how long a node waits for a session before it registers. An election is shorter.
	offlineTime = 3 * time.Second
	// askTime bounds a round of requests.
	askTime = 20 * time.Second
	// maxAsked bounds the addresses in a round.
	maxAsked = 32
)

// Online is called when a session with the leader begins and ends.
func (o *Outside) Online(yes bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.online != yes {
		o.online, o.problem = yes, nil
		o.session.Notify()
	}
}

// Offline reports whether the node is in the network and has no session.
func (o *Outside) Offline() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.view.On() && !o.online
}

// Problem returns why a node without a session could not register when it last tried; nil if it could.
func (o *Outside) Problem() error {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.problem
}

// ErrRemoved is in the Problem of a node that a manager refuses.
var ErrRemoved = errors.New(`a manager refuses this node; if it was removed, run "shoal swarm leave" here, and join again`)

// registerWhileOffline registers again and again while the node has no session, until ctx ends. The node
// cannot know whether the managers are down, or have other keys and addresses than it knows, or it has.
func (o *Outside) registerWhileOffline(ctx context.Context) error {
	var due <-chan time.Time
	for pause := offlineTime; ; {
		if !o.Offline() {
			due = nil
		} else if due == nil {
			due = time.After(jitter(pause))
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-o.session:
			pause, due = offlineTime, nil
			continue
		case addrs := <-o.hints:
			if err := o.register(ctx, addrs); err != nil {
				o.log.Debug("cannot reach a restored manager", zap.Error(err))
			}
			continue
		case <-due:
		}
		pause, due = min(2*pause, maxPause), nil
		err := o.register(ctx, o.addrs())
		o.mu.Lock()
		news := err != nil && o.problem == nil && !o.online
		if !o.online {
			o.problem = err
		}
		o.mu.Unlock()
		if news && ctx.Err() == nil {
			o.log.Warn("no session, and no leader answers outside the WireGuard network; retrying", zap.Error(err))
		}
	}
}

// Hint makes the node register at the outer addresses of a manager that says that it has replaced others.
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
	default: // it repeats them
	}
}

// addrs returns the outer addresses through which a manager may be reached: those that the user gave, then
// the best one of each relay, then their next ones.
func (o *Outside) addrs() []string {
	o.mu.Lock()
	defer o.mu.Unlock()
	all := slices.Clone(o.cfg.Names)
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

// register tells the leader this node's key. Each manager that answers on the way names the relays.
func (o *Outside) register(ctx context.Context, addrs []string) error {
	o.mu.Lock()
	self := clusterapi.UnderlayNode{Key: o.private.PublicKey().String(), Endpoints: o.endpoints}
	o.mu.Unlock()
	_, err := AskLeader(ctx, o, addrs, o.Credentials.ClientConfig, func(ctx context.Context, conn *tls.Conn) (r Registration, err error) {
		t := rpc.Over(conn)
		defer t.CloseIdleConnections()
		if err = rpc.Ask(ctx, t, http.MethodPost, "https://manager"+PathRegister, self, &r); errdefs.IsPermissionDenied(err) {
			return r, fmt.Errorf("%w: %w", ErrRemoved, err)
		} else if err != nil {
			return r, err
		}
		return r, o.take(cluster.ViaOf(conn).NodeID, r)
	})
	return err
}

// take applies a manager's answer. It returns nil only for the leader's.
func (o *Outside) take(managerID string, r Registration) error {
	leads := r.Leader.NodeID == managerID
	if leads {
		if ok, _ := o.Follow(r.Term, r.Claim); !ok {
			return fmt.Errorf("manager %s was replaced by others", managerID)
		}
	}
	o.mu.Lock()
	current := !r.before(o.view.Position)
	o.replace(o.view.withRelays(r.Position, r.Relays))
	o.mu.Unlock()
	if r.Leader.NodeID == "" {
		return fmt.Errorf("manager %s knows no leader", managerID)
	}
	if current && r.Leader.NodeID != o.cfg.NodeID {
		o.Moved(r.Leader.NodeID, r.Leader.Addr)
	}
	if !leads {
		return &rpc.NotLeaderError{NodeID: r.Leader.NodeID, Addr: r.Leader.Addr}
	}
	return nil
}

// AskLeader calls ask with connections to managers outside the network, through the nodes at addrs or else all
// that are known, until it succeeds. If it names the leader, that is next. config returns this node's side of
// TLS.
func AskLeader[T any](ctx context.Context, o *Outside, addrs []string, config func(protocol string, expect ca.Peer) *tls.Config, ask func(context.Context, *tls.Conn) (T, error)) (answer T, err error) {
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
		o.found(addr, via)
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

// found records which node has answered at an address, if that is one that the user gave.
func (n *Network) found(addr string, via cluster.Via) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if c := (Contact{addr, via}); slices.Contains(n.cfg.Names, addr) && !slices.Contains(n.contacts, c) {
		n.contacts = append(slices.DeleteFunc(slices.Clone(n.contacts), func(o Contact) bool { return o.Name == addr }), c)
		n.changed.Notify()
	}
}
