package session

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/containerd/errdefs"
	"golang.org/x/sync/errgroup"

	"shoal/internal/api"
)

// conn is the leader's end of one node's session.
type conn struct {
	server  *Server
	nodeID  string
	ctx     context.Context
	cancel  context.CancelCauseFunc
	onClose func()
	done    chan struct{}

	progress progress
	held     atomic.Pointer[api.HeldPorts] // nil before the node has sent its list
	renewing atomic.Bool                   // a request to renew leases has no answer yet

	turn    turn
	writer  writer
	own     ownNews                         // what has changed of the node's own part
	reader  atomic.Pointer[reader]          // by which urgent changes are found; nil before the first state
	judged  *reader                         // what reader was made from
	clients atomic.Pointer[map[string]bool] // services that clients reach through the node; nil if none
	at      atomic.Pointer[round]           // that the session has read last; nil before

	told         atomic.Pointer[timing] // what the node was sent last; nil before the Welcome
	lastSent     atomic.Int64           // by clock: when the node was last sent something that counts as a heartbeat
	heartbeatDue atomic.Bool            // the next turn sends something in any case
	delivery     delivery
}

func newConn(s *Server, ctx context.Context, nodeID string) *conn {
	ctx, cancel := context.WithCancelCause(ctx)
	c := &conn{server: s, nodeID: nodeID, ctx: ctx, cancel: cancel, done: make(chan struct{}), turn: turn{woken: true, busy: true}}
	c.writer = writer{conn: c, sent: subscription{nodeID: nodeID, packs: &s.packs}, done: func() { s.senders.done(c) }}
	c.own.all.all, c.delivery.fail = true, cancel
	return c
}

// wake has the session look for changes, of which some may be the node's own.
func (c *conn) wake(own ownChange) {
	c.own.add(own)
	c.server.senders.wake(c)
}

// ownNews collects changes until the session compiles.
type ownNews struct {
	mu  sync.Mutex
	all ownChange
}

func (n *ownNews) add(c ownChange) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.all.add(c)
}

// waiting reports whether the node may have to hear of something.
func (n *ownNews) waiting() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.all.news()
}

func (n *ownNews) take() ownChange {
	n.mu.Lock()
	defer n.mu.Unlock()
	c := n.all
	n.all = ownChange{}
	return c
}

// needs reports whether a round has changes that the node has to hear of now. It gets the
// others with the next heartbeat.
func (c *conn) needs(at *round) bool {
	r := c.reader.Load()
	if r == nil {
		return true
	}
	for _, part := range []section{{}, {few: true}} {
		for ch := range at.of(r, part) {
			if ch.urgent(r) {
				return true
			}
		}
	}
	return false
}

// setClients records the services that clients reach through the node.
func (c *conn) setClients(services []string) {
	set := map[string]bool{}
	for _, id := range services {
		set[id] = true
	}
	c.clients.Store(&set)
}

// serve runs the session until either end closes it.
func (c *conn) serve(w http.ResponseWriter) error {
	s, err := hijack(w)
	if err != nil {
		return err
	}
	defer s.Close()
	defer atEnd(c.ctx, s.interrupt)()
	hush := time.AfterFunc(helloTimeout+c.server.cfg.Hosts.Link(c.nodeID).Stall(sessionLosses), func() { c.cancel(errors.New("no Hello")) })
	frames := newFrameReader(s)
	var first nodeFrame
	err = frames.next(&first)
	hush.Stop()
	if err != nil {
		return c.cause(err)
	}
	if first.Hello == nil {
		return errors.New("the first frame of a session must be a Hello")
	}
	if err := c.server.heartbeatMonitor.hello(c.ctx, c.nodeID, c.timing(), first.Hello); err != nil {
		return err
	}
	if c.writer.sent.has = first.Has; first.Clients != nil {
		c.setClients(first.Clients.Services)
	}
	c.writer.begin(s)
	defer c.delivery.end()
	var renewals errgroup.Group
	c.cancel(c.receive(c.ctx, &renewals, frames))
	return c.cause(renewals.Wait())
}

// atEnd calls f when ctx ends. The function that it returns cancels that, or waits
// for f: after a handler has returned, its connection must not be used.
func atEnd(ctx context.Context, f func()) (done func()) {
	called := make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		defer close(called)
		f()
	})
	return func() {
		if !stop() {
			<-called
		}
	}
}

// helloTimeout bounds how long a node may take to send its first frame.
const helloTimeout = 10 * time.Second

// cause returns why the session was ended, if that is known, instead of the
// resulting error.
func (c *conn) cause(err error) error {
	if cause := context.Cause(c.ctx); cause != nil {
		return cause
	}
	return err
}

// receive processes the node's frames.
func (c *conn) receive(ctx context.Context, g *errgroup.Group, frames *frameReader) error {
	beats := c.timing()
	var stall time.Duration
	for {
		var f nodeFrame
		if err := frames.next(&f); err != nil {
			return err
		}
		if f.Period > 0 {
			beats = timing{f.Period, f.Interval, f.Metered}
		}
		c.server.heartbeatMonitor.recordHeartbeat(c.nodeID, beats)
		if c.delivery.began.Load() != 0 { // otherwise it does not matter
			stall = c.server.cfg.Hosts.Link(c.nodeID).Stall(sessionLosses)
		}
		if err := c.delivery.check(MaxMissedPeriods*beats.period+stall, c.behind); err != nil {
			return err
		}
		if f.Clients != nil { // also with a Hello
			c.setClients(f.Clients.Services)
			c.wake(ownChange{})
		}
		switch {
		case f.Beat && beats.metered:
			c.heartbeat()
		case f.Hello != nil:
			if err := c.server.heartbeatMonitor.hello(ctx, c.nodeID, beats, f.Hello); err != nil {
				return err
			}
		case f.Answer != nil:
			c.server.questions.answer(c, f.Answer)
		case f.Report != nil:
			c.server.status.add(c.nodeID, *f.Report)
		case f.Renew != nil:
			c.renew(g, f.Renew)
		case f.Applied > 0:
			c.progress.acknowledges(f.Applied)
			c.server.progress.Notify()
		case f.Wake != nil:
			for _, id := range f.Wake {
				c.server.cfg.Asked.Add(id)
			}
		case f.HeldPorts != nil:
			c.held.Store(f.HeldPorts)
		case f.Claim != nil:
			c.server.cfg.Replaced(f.Claim)
			return errors.New("the node follows managers that replaced this one")
		case f.Usage != nil:
			c.server.usage.add(c.server.cfg.Store.View(), c.nodeID, f.Usage, time.Now())
		}
	}
}

// compile returns what brings the node to the latest round, with the index of the log and
// the generation of the endpoints there.
func (c *conn) compile(sent *subscription) (frames []leaderFrame, shared [][]byte, index, generation uint64, err error) {
	changed := c.own.take() // before the round is read: a later one adds to it
	r, base, now := c.server.latest()
	if r == nil {
		c.own.add(changed)
		return nil, nil, 0, 0, nil
	}
	if sent.at != nil && sent.at.series != r.series {
		return nil, nil, 0, 0, errReplaced
	}
	c.at.Store(r.round)
	own, done := sent.own, false
	if own != nil && !changed.all {
		frames, done = own.advance(r.view, now, changed.tasks)
	}
	if !done {
		next := ownState(r.view, c.nodeID, now)
		if next == nil {
			return nil, nil, 0, 0, fmt.Errorf("node %s was removed from the cluster", c.nodeID)
		}
		frames = diff(own.state(), next)
		own = keep(next)
	}
	var clients map[string]bool
	if set := c.clients.Load(); set != nil {
		clients = *set
	}
	if sent.at == nil {
		// All that begin for a while begin with the same round, and go on from there.
		shared = sent.catchUp(base, own, clients)
	}
	if more := sent.catchUp(r, own, clients); shared == nil {
		shared = more
	} else {
		shared = append(shared, more...)
	}
	if c.judged != sent.reader {
		own := *sent.reader
		own.self = c.nodeID
		c.reader.Store(&own)
		if c.judged = sent.reader; r.next.Load() != nil {
			c.server.senders.wake(c) // a later round may have been judged by what the node needed before
		}
	}
	return frames, shared, r.view.Index, now.generation, nil
}

// send sends a frame between states.
func (c *conn) send(f leaderFrame) { c.delivery.send(message{frames: []leaderFrame{f}}) }

func (c *conn) lost() error {
	return fmt.Errorf("node %s: connection lost: %w", c.nodeID, errdefs.ErrUnavailable)
}
