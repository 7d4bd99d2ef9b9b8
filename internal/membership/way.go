package membership

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"syscall"

	"github.com/shoal-cluster/shoal/cluster"
	"github.com/shoal-cluster/shoal/cluster/ca"
	"github.com/shoal-cluster/shoal/cluster/rpc"
)

// joinRoute describes how a machine with a join token reaches a manager: directly or through another node.
type joinRoute struct {
	dialer cluster.Dialer
	addr   string
	// forwarded is true if the node at addr forwards the connection. The connection goes to the node named by
	// the manager field, or to any manager if that field is "".
	forwarded bool
	manager   string
	via       cluster.Via // via identifies the node that answered at addr.
}

// ask sends one request to the manager, authenticated with the join token.
func (w *joinRoute) ask(ctx context.Context, token ca.Token, r rpc.Request) (err error) {
	var conn *tls.Conn
	if w.forwarded {
		conn, w.via, err = w.dialer.DialThrough(ctx, w.addr, w.manager, ca.AnyNodeConfig(cluster.ProtocolForward, token), ca.JoinConfig(cluster.ProtocolHTTP, token))
	} else if conn, _, err = w.dialer.DialJoin(ctx, w.addr, token); err == nil {
		w.via = cluster.ViaOf(conn)
	}
	if err != nil {
		return err
	}
	defer conn.Close()
	t := rpc.Over(conn)
	defer t.CloseIdleConnections()
	return rpc.ToHost(t, w.addr)(ctx, r)
}

// with returns a function (rpc.Target) that sends requests to a manager over this route, either directly or
// through another node, and authenticates them with the join token.
func (w *joinRoute) with(token ca.Token) rpc.Target {
	return func(ctx context.Context, r rpc.Request) error { return w.ask(ctx, token, r) }
}

// findWith returns a function (rpc.Target) that sends a request with the join token to each of the given
// manager addresses in turn. The function stores the route to the manager that answers in the receiver w.
func (w *joinRoute) findWith(token ca.Token, remotes []string) rpc.Target {
	return func(ctx context.Context, r rpc.Request) (err error) {
		*w, err = askWithToken(ctx, w.dialer, remotes, token, r)
		return err
	}
}

// askThrough sends a request to the node at addr. If that node is a worker or a follower, and the cluster has
// a WireGuard network, askThrough has that node forward the request to the leader, because no other node may
// be reachable.
func askThrough(ctx context.Context, dialer cluster.Dialer, addr string, token ca.Token, r rpc.Request) (joinRoute, error) {
	w := joinRoute{dialer: dialer, addr: addr}
	first := w.ask(ctx, token, r)
	err := first
	for range 3 { // Three attempts allow for a worker, a follower, and one more redirect if the leader has just changed.
		other, moved := errors.AsType[*rpc.NotLeaderError](err)
		switch {
		case moved:
			w.manager = other.NodeID
		case w.forwarded || !errors.Is(err, ca.ErrNotManager):
			return w, err
		}
		w.forwarded = true
		if err = w.ask(ctx, token, r); errors.Is(err, cluster.ErrNoForward) {
			return w, first
		}
	}
	if _, moved := errors.AsType[*rpc.NotLeaderError](err); moved {
		err = errors.New("the managers do not agree on a leader: try again")
	}
	return w, err
}

// askWithToken sends a request to each manager in turn until a manager answers, and returns how that manager
// was reached. If a follower names the leader, the leader is tried next.
func askWithToken(ctx context.Context, dialer cluster.Dialer, remotes []string, token ca.Token, r rpc.Request) (joinRoute, error) {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	var errs []error
	var leader string // leader is the leader's address, as reported by another manager.
	asked := map[string]bool{}
	for len(remotes) > 0 {
		addr := remotes[0]
		remotes = remotes[1:]
		if asked[addr] {
			continue
		}
		asked[addr] = true
		w, err := askThrough(ctx, dialer, addr, token, r)
		if err == nil {
			return w, nil
		}
		if moved, ok := errors.AsType[*rpc.NotLeaderError](err); ok {
			leader, remotes = moved.Addr, append([]string{moved.Addr}, remotes...)
			continue
		}
		if addr == leader {
			err = leaderOutOfReach(err)
		}
		errs = append(errs, fmt.Errorf("%s: %w", addr, err))
	}
	return joinRoute{dialer: dialer}, errors.Join(errs...)
}

// leaderOutOfReach adds an explanation to a connection error for the leader's address, because the user did
// not specify that address.
func leaderOutOfReach(err error) error {
	if !errors.Is(err, syscall.ENETUNREACH) {
		return err
	}
	return errors.New("this is the leader's address, and this machine has no route to it: " +
		"this machine needs a route to the leader and an IP address of the same IP version")
}
