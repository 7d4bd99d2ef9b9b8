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

	"shoal/cluster"
	"shoal/cluster/ca"
	"shoal/internal/notify"
)

// OutsideConfig configures an Outside.
type OutsideConfig struct {
	Port        *cluster.Port
	Credentials *ca.Credentials
	// Follow is that of session.ClientConfig, and Moved receives the leader that a manager has named.
	Follow func(term uint64, claim []byte) (ok bool, instead []byte)
	Moved  func(nodeID, addr string)
}

// Outside has a node's TLS connections at its outer addresses. A locked manager has none.
type Outside struct {
	*Network
	OutsideConfig
	session notify.Chan   // online has changed
	hints   chan []string // see Hint

	// Under the lock of the Network.
	online  bool
	problem error
}

// NewOutside returns an Outside; Run starts it.
func NewOutside(n *Network, cfg OutsideConfig) *Outside {
	return &Outside{Network: n, OutsideConfig: cfg, session: notify.NewChan(), hints: make(chan []string, 1)}
}

// Run serves and opens connections until ctx ends, once the node is in the network.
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

// serve handles a listener's connections until ctx ends, and closes them.
func serve(ctx context.Context, l net.Listener, handle func(context.Context, *tls.Conn)) error {
	var all sync.WaitGroup
	defer all.Wait()
	defer context.AfterFunc(ctx, func() { _ = l.Close() })()
	for {
		c, err := l.Accept()
		if err != nil {
			<-ctx.Done() // the port stopped with the cluster node, which returns the cause
			return ctx.Err()
		}
		all.Go(func() {
			conn := c.(*tls.Conn)
			defer closeWith(ctx, conn)()
			handle(ctx, conn)
		})
	}
}

// closeWith closes a connection when ctx ends, or at the call of the result. It sends no TLS alert, which
// could block.
func closeWith(ctx context.Context, conn *tls.Conn) (now func()) {
	stop := context.AfterFunc(ctx, func() { _ = conn.NetConn().Close() })
	return func() {
		stop()
		_ = conn.NetConn().Close()
	}
}

// stagger is the head start of one address over the next: most often the first one answers.
const stagger = 100 * time.Millisecond

// race calls try for all addresses at about the same time, until one succeeds. It returns when all calls
// have, with the results of those that succeeded, the first one first.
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

// jitter keeps nodes that failed together from trying again together.
func jitter(d time.Duration) time.Duration { return d - rand.N(d/4) }
