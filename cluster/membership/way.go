package membership

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"syscall"

	"shoal/cluster"
	"shoal/cluster/ca"
	"shoal/cluster/rpc"
)

// way is how a machine with a join token reaches a manager.
type way struct {
	addr string
	// forwarded is set if the node at addr passes the connection on: to manager, or to any if that is "".
	forwarded bool
	manager   string
	via       cluster.Via // the node that has answered at addr
}

// ask sends one request.
func (w *way) ask(ctx context.Context, token ca.Token, path string, request, answer any) (err error) {
	var conn *tls.Conn
	if w.forwarded {
		conn, w.via, err = cluster.DialThrough(ctx, w.addr, w.manager, ca.AnyNodeConfig(cluster.ProtocolForward, token), ca.JoinConfig(cluster.ProtocolHTTP, token))
	} else if conn, _, err = cluster.DialJoin(ctx, w.addr, token); err == nil {
		w.via = cluster.ViaOf(conn)
	}
	if err != nil {
		return err
	}
	defer conn.Close()
	t := rpc.Over(conn)
	defer t.CloseIdleConnections()
	return rpc.Ask(ctx, t, http.MethodPost, "https://"+w.addr+path, request, answer)
}

// askThrough sends a request to the node at addr. If that is a worker or does not lead, and the cluster has a
// WireGuard network, it asks the leader through that node: nothing else may be within reach.
func askThrough(ctx context.Context, addr string, token ca.Token, path string, request, answer any) (way, error) {
	w := way{addr: addr}
	first := w.ask(ctx, token, path, request, answer)
	err := first
	for range 3 { // a worker, a follower, and one more if the leader has just changed
		other, moved := errors.AsType[*rpc.NotLeaderError](err)
		switch {
		case moved:
			w.manager = other.NodeID
		case w.forwarded || !errors.Is(err, ca.ErrNotManager):
			return w, err
		}
		w.forwarded = true
		if err = w.ask(ctx, token, path, request, answer); errors.Is(err, cluster.ErrNoForward) {
			return w, first
		}
	}
	if _, moved := errors.AsType[*rpc.NotLeaderError](err); moved {
		err = errors.New("the managers do not agree on a leader: try again")
	}
	return w, err
}

// askWithToken sends a request to the managers in turn, until one answers, and returns the way to it. If
// one that does not lead names the leader, that is next.
func askWithToken(ctx context.Context, remotes []string, token ca.Token, path string, request, answer any) (way, error) {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	var errs []error
	var leader string // as a manager has named it
	asked := map[string]bool{}
	for len(remotes) > 0 {
		addr := remotes[0]
		remotes = remotes[1:]
		if asked[addr] {
			continue
		}
		asked[addr] = true
		w, err := askThrough(ctx, addr, token, path, request, answer)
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
	return way{}, errors.Join(errs...)
}

// leaderOutOfReach explains an error about the leader's address, which the user has not named.
func leaderOutOfReach(err error) error {
	if !errors.Is(err, syscall.ENETUNREACH) {
		return err
	}
	return errors.New("the leader has this address, to which this machine has no route: it needs one, and an address of that IP version")
}
