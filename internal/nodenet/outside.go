package nodenet

import (
	"context"
	"crypto/tls"
	"errors"
	"math/rand/v2"
	"net"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/shoal-cluster/shoal/cluster"
	"github.com/shoal-cluster/shoal/cluster/ca"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
)

// OutsideConfig configures an Outside, which manages a node's TLS connections outside the WireGuard network.
type OutsideConfig struct {
	Port        *cluster.Port
	Credentials *ca.Credentials
	// Follow reports whether the node may accept a leader with the given raft term and leadership claim, as
	// in session.ClientConfig. Moved is called with the node ID and address of the leader that a manager has
	// reported.
	Follow func(term uint64, claim []byte) (ok bool, instead []byte)
	Moved  func(nodeID, addr string)
}

// Outside manages a node's TLS connections outside the WireGuard network. It does not exist on a manager that
// is locked and waiting for the unlock key.
type Outside struct {
	*Network
	OutsideConfig
	session notify.Chan // session signals that a session with the leader has started or ended.
	// hints receives the addresses of a manager that claims to have replaced the previous managers; see Hint.
	hints chan []string

	// The following fields are protected by the Network's mutex.
	online   bool
	sessions uint64 // sessions counts the sessions with the leader that have started.
	problem  error
}

// NewOutside returns an Outside, which manages the node's TLS connections outside the WireGuard network. Call
// Run to start it.
func NewOutside(n *Network, cfg OutsideConfig) *Outside {
	return &Outside{Network: n, OutsideConfig: cfg, session: notify.NewChan(), hints: make(chan []string, 1)}
}

// Run waits until the node is in the WireGuard network, then accepts and opens connections until ctx is canceled.
func (o *Outside) Run(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-o.on:
	}
	o.Port.OfferUnderlay()
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return serve(ctx, o.Port.Listener(cluster.ProtocolForward), o.forward) })
	g.Go(func() error { return serve(ctx, o.Port.Listener(cluster.ProtocolCarry), o.acceptCarry) })
	g.Go(func() error { return o.dialRelays(ctx) })
	g.Go(func() error { return o.registerWhileOffline(ctx) })
	return g.Wait()
}

// serve handles a listener's connections until ctx is canceled, and closes the connections.
func serve(ctx context.Context, l net.Listener, handle func(context.Context, *tls.Conn)) error {
	var all sync.WaitGroup
	defer all.Wait()
	defer context.AfterFunc(ctx, func() { _ = l.Close() })()
	for {
		c, err := l.Accept()
		if err != nil {
			<-ctx.Done() // The port has stopped together with the cluster node, whose Run method returns the cause.
			return ctx.Err()
		}
		all.Go(func() {
			conn := c.(*tls.Conn)
			defer closeWith(ctx, conn)()
			handle(ctx, conn)
		})
	}
}

// closeWith closes a connection when ctx is canceled or when the returned function is called. It does not
// send a TLS alert, because sending could block.
func closeWith(ctx context.Context, conn *tls.Conn) (now func()) {
	stop := context.AfterFunc(ctx, func() { _ = conn.NetConn().Close() })
	return func() {
		stop()
		_ = conn.NetConn().Close()
	}
}

// stagger is the delay between connection attempts to consecutive addresses. In most cases the first address answers.
const stagger = 100 * time.Millisecond

// race calls try for all addresses concurrently, with slightly staggered starts, and cancels the remaining
// calls when one succeeds. It waits for all calls to return, and returns the results of the successful calls,
// earliest first.
func race[T any](ctx context.Context, addrs []string, try func(ctx context.Context, addr string) (T, error)) (won []T, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var (
		all  sync.WaitGroup
		mu   sync.Mutex
		errs = make([]error, len(addrs))
	)
	for i, addr := range addrs {
		all.Go(func() {
			if i > 0 && !notify.Sleep(ctx, time.Duration(i)*stagger) {
				errs[i] = ctx.Err()
				return
			}
			var result T
			if result, errs[i] = try(ctx, addr); errs[i] == nil {
				mu.Lock()
				defer mu.Unlock()
				won = append(won, result)
				cancel()
			}
		})
	}
	all.Wait()
	switch {
	case len(won) > 0:
		return won, nil
	case len(addrs) == 0:
		return nil, errors.New("no address is known")
	}
	return nil, errors.Join(errs...)
}

// firstConn returns the first connection that dial opens to one of the addresses.
func firstConn[C net.Conn](ctx context.Context, addrs []string, dial func(ctx context.Context, addr string) (C, error)) (conn C, err error) {
	all, err := race(ctx, addrs, dial)
	if err != nil {
		return conn, err
	}
	for _, late := range all[1:] {
		_ = late.Close()
	}
	return all[0], nil
}

// jitter randomizes a delay, so that nodes that failed at the same time do not all retry at the same time.
func jitter(d time.Duration) time.Duration { return d - rand.N(d/4) }
