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

	"github.com/shoal-cluster/shoal/cluster/api"
)

// conn is the leader's end of one node's session.
type conn struct {
	server  *Server
	nodeID  string
	ctx     context.Context
	cancel  context.CancelCauseFunc
	onClose func()
	done    chan struct{}

	candidate candidate // the machine that has this session
	ticket    string    // ticket identifies this session. The node presents the ticket when it requests its next session.
	// fenced lists the tasks that may still run on the machine that had this node's identity before. It is
	// read after the node's first Hello frame.
	fenced []string

	progress progress
	held     atomic.Pointer[api.HeldPorts] // nil until the node has sent its list of ports in use
	renewing atomic.Bool                   // true while a request to renew leases has not been answered

	turn   turn
	writer writer
	own    pendingOwnChanges // pending changes to the state that is specific to this node
	// reader describes which cluster state this node needs, and is used to find the changes that must be sent
	// immediately. It is nil before the first state is sent.
	reader atomic.Pointer[reader]
	// judged is the description of the node's needs from which the reader field was last copied. It is kept
	// to detect when those needs change.
	judged  *reader
	clients atomic.Pointer[map[string]bool] // services that clients connect to through this node; nil if there are none
	// at is the entry (round) of the leader's journal of state changes that this session read last. It is nil
	// before the first read.
	at atomic.Pointer[round]

	told         atomic.Pointer[timing] // the heartbeat timing last sent to the node; nil before the Welcome frame
	lastSent     atomic.Int64           // clock() value when the node was last sent a message that counts as a heartbeat
	heartbeatDue atomic.Bool            // if true, the session's next turn sends a message even if nothing has changed
	delivery     delivery
}

func newConn(s *Server, ctx context.Context, nodeID string) *conn {
	ctx, cancel := context.WithCancelCause(ctx)
	c := &conn{server: s, nodeID: nodeID, ctx: ctx, cancel: cancel, done: make(chan struct{}), turn: turn{woken: true, busy: true}}
	c.writer = writer{conn: c, sent: subscription{nodeID: nodeID, packs: &s.packs}, done: func() { s.senders.done(c) }}
	c.ticket = api.NewID()
	c.own.all.all, c.delivery.fail = true, cancel
	return c
}

// wake schedules the session to check for changes to send. own lists the changes that are specific to this node.
func (c *conn) wake(own ownChange) {
	c.own.add(own)
	c.server.senders.wake(c)
}

// pendingOwnChanges collects node-specific changes until the session builds the node's next state update.
type pendingOwnChanges struct {
	mu  sync.Mutex
	all ownChange
}

func (n *pendingOwnChanges) add(c ownChange) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.all.add(c)
}

// waiting reports whether there are pending changes that may have to be sent to the node.
func (n *pendingOwnChanges) waiting() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.all.mustBeSent()
}

func (n *pendingOwnChanges) take() ownChange {
	n.mu.Lock()
	defer n.mu.Unlock()
	c := n.all
	n.all = ownChange{}
	return c
}

// needs reports whether a journal round contains changes that must be sent to the node immediately. Other
// changes are sent with the next heartbeat.
func (c *conn) needs(at *round) bool {
	r := c.reader.Load()
	if r == nil || c.isSparse() {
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

// setClients records the services that clients connect to through this node.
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
	hush := time.AfterFunc(helloTimeout+c.server.cfg.Hosts.Link(c.nodeID).Stall(sessionLosses), func() {
		c.cancel(errors.New("the node did not " +
			"send its Hello frame in time"))
	})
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
	if err := c.server.oldNodes.check(c.nodeID, first.Hello); err != nil {
		return err
	}
	if first.Has == nil { // A daemon only has a state digest if it has had a session before, so this daemon has just started.
		c.server.heartbeatMonitor.restarted(c.nodeID, c.timing())
		first.Hello.isFirst = true
	}
	if err := c.server.heartbeatMonitor.hello(c.ctx, c.nodeID, c.timing(), first.Hello); err != nil {
		return err
	}
	if n, ok := c.server.cfg.Store.View().Nodes.Get(c.nodeID); ok {
		c.fenced = n.Fenced
	}
	c.writer.sent.has = first.Has
	if first.Clients != nil {
		c.setClients(first.Clients.Services)
	}
	c.writer.begin(s)
	defer c.delivery.end()
	var renewals errgroup.Group
	c.cancel(c.receive(c.ctx, &renewals, frames))
	return c.cause(renewals.Wait())
}

// atEnd calls f when ctx is done. The returned function cancels that call, or waits for f if f has already
// started. The wait is needed because an HTTP handler's connection must not be used after the handler has
// returned.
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

// cause returns the reason why the session was canceled, if there is one. Otherwise it returns err, which is
// usually just a consequence of the cancellation.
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
			beats = timing{period: f.Period, longer: f.Interval, metered: f.Metered, sparse: c.isSparse()}
		}
		c.server.heartbeatMonitor.recordHeartbeat(c.nodeID, beats)
		if c.delivery.began.Load() != 0 { // The allowance for network stalls only matters while a write to the node is blocked.
			stall = c.server.cfg.Hosts.Link(c.nodeID).Stall(sessionLosses)
		}
		if err := c.delivery.check(MaxMissedPeriods*beats.period+stall, c.behind); err != nil {
			return err
		}
		if f.Clients != nil { // A Hello frame can carry this field too.
			c.setClients(f.Clients.Services)
			c.wake(ownChange{})
		}
		switch {
		case f.Beat && (beats.metered || beats.sparse):
			c.heartbeat()
		case f.Hello != nil:
			if err := c.server.heartbeatMonitor.hello(ctx, c.nodeID, beats, f.Hello); err != nil {
				return err
			}
		case f.Answer != nil:
			c.server.questions.answer(c, f.Answer)
		case f.Report != nil && !c.isFenced(f.Report.TaskID):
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
			return errors.New("the node has switched to other managers that replaced this manager")
		case f.Usage != nil:
			c.server.usage.add(c.server.cfg.Store.View(), c.nodeID, f.Usage, time.Now())
		}
	}
}

// compile returns the frames that bring the node up to date with the latest journal round. It also returns
// the raft log index and the generation of the endpoints at that round.
func (c *conn) compile(sent *subscription) (frames []leaderFrame, shared [][]byte, index, generation uint64, err error) {
	// Take the pending changes before reading the round, so that changes from a later round are kept for the
	// next call.
	changed := c.own.take()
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
			return nil, nil, 0, 0, api.WithCode(fmt.Errorf("node %s was removed from the cluster", c.nodeID), api.ReasonNodeRemoved)
		}
		next.CertificateVersion = c.server.certificateVersion()
		next.AppLogins = c.server.appLogins.of(r.view)
		frames = diff(own.state(), next)
		own = newOwnPart(next)
	}
	var clients map[string]bool
	if set := c.clients.Load(); set != nil {
		clients = *set
	}
	if sent.at == nil {
		// All sessions that start at about the same time first get the same snapshot of the cluster state,
		// and then get the changes made since that snapshot.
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
		c.judged = sent.reader
		if r.next.Load() != nil {
			// Newer state changes may have been checked for urgency before this update of which state the
			// node needs. Wake the session so that it checks those changes again.
			c.server.senders.wake(c)
		}
	}
	return frames, shared, r.view.Index, now.generation, nil
}

// send sends a single frame to the node between two state updates.
func (c *conn) send(f leaderFrame) { c.delivery.send(message{frames: []leaderFrame{f}}) }

func (c *conn) lost() error {
	return fmt.Errorf("node %s: connection lost: %w", c.nodeID, errdefs.ErrUnavailable)
}
