package session

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"io"
	"math/rand/v2"
	"net/http"
	"sync/atomic"
	"time"

	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/reconcile"
	"github.com/shoal-cluster/shoal/cluster/link"
)

// These are the limits of the backoff between attempts to connect to the leader. The first delay is short,
// because a manager that restarts is back within a second.
const (
	minPause = 50 * time.Millisecond
	// stableSessionTime is how long a session must last before the reconnect backoff is reset. Resetting on every
	// successful connection is not enough, because an error may recur right after each welcome frame.
	stableSessionTime = 10 * time.Second
	maxPause          = 2 * time.Second
)

// Method handles a call from the leader and writes its output to w. If the method returns an error before it
// has written anything, the caller gets that error. A method whose first output may be slow should write an
// empty slice as soon as it has started successfully.
type Method func(ctx context.Context, args json.RawMessage, w io.Writer) error

// StreamMethod is a Method that also reads input from the caller. It may read its input only after it has
// started to write output.
type StreamMethod func(ctx context.Context, args json.RawMessage, in io.ReadCloser, w io.Writer) error

// ClientConfig configures a Client.
type ClientConfig struct {
	// Leader returns a transport to the manager that is believed to be the leader, and that manager's base URL.
	Leader func(ctx context.Context) (Transport, string, error)
	// Moved is called when a manager reports that another manager is the leader.
	Moved func(nodeID, addr string)
	// Apply receives the node's complete desired states in order, and may block. If several states arrive
	// while Apply is running, the next call gets only the newest state. Returning nil means that this node
	// now sends new connections only to tasks in that state, and the client acknowledges this to the leader.
	Apply   func(ctx context.Context, s *api.NodeState) error
	Methods map[string]Method
	// StreamMethods are additional methods that also read input. Their names must differ from the names in Methods.
	StreamMethods map[string]StreamMethod
	// Outbox queues the messages that the node sends to the leader. NewClient creates an Outbox if the field is nil.
	Outbox *Outbox
	// Online, if set, is called when a session with the leader begins and ends.
	Online func(bool)
	// Follow, if set, reports whether the node may accept a leader with this raft term and leadership claim.
	// If other managers have replaced that leader, Follow returns their claim. It is called for every frame,
	// because the node may learn about the new managers at any time.
	Follow func(term uint64, claim []byte) (ok bool, instead []byte)
	// Lost, if set, blocks until the manager that Leader returned last is known to have failed, and then
	// returns an error. This ends the session without waiting for a timeout.
	Lost func(ctx context.Context) error
	// Link, if set, returns the properties of the network link to the manager that Leader returned last.
	Link func() link.Link
	Log  *zap.Logger
}

// Client is a node's end of its session with the leader. When the connection ends, the client connects to the
// current leader and sends all its reports again.
type Client struct {
	*Outbox
	cfg     ClientConfig
	log     *zap.Logger
	last    *assembly // holds the last complete state; nil until the first state has been received
	metered bool      // whether the last session used a metered link
	// ticket identifies the node's last session with the leader. The node presents the ticket when it
	// requests its next session.
	ticket string
	newest newestTerm
	reads  atomic.Uint64 // number of reads that received data from a leader

	refused atomic.Pointer[replacedError] // why the node rejected the last leader; nil while a session is open
	// removed is true if the managers reject this node because it was removed from the cluster.
	removed atomic.Bool
	// refusals tracks rejections from managers that do not recognize this node. Only the Run method uses this field.
	refusals refusals
}

func NewClient(cfg ClientConfig) *Client {
	if cfg.Online == nil {
		cfg.Online = func(bool) {}
	}
	if cfg.Follow == nil {
		cfg.Follow = func(uint64, []byte) (bool, []byte) { return true, nil }
	}
	if cfg.Lost == nil {
		cfg.Lost = func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }
	}
	if cfg.Link == nil {
		cfg.Link = func() link.Link { return link.Link{} }
	}
	if cfg.Outbox == nil {
		cfg.Outbox = NewOutbox()
	}
	return &Client{Outbox: cfg.Outbox, cfg: cfg, log: cfg.Log.Named("session")}
}

// Run keeps a session with the leader open until ctx is canceled. It returns a DuplicateError if another
// machine with the same node identity holds the session.
func (c *Client) Run(ctx context.Context) error {
	backoff := reconcile.Backoff{
		Min: minPause,
		// This maximum reconnection delay is for nodes on metered links. The longestPause method lowers the
		// maximum for other nodes.
		Max: meteredPause,
		// Jitter keeps a thousand nodes from connecting to a new leader at once.
		Jitter: func(pause time.Duration) time.Duration { return pause/2 + rand.N(pause) },
	}
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-c.ready:
		}
		if !c.resendAll() {
			continue
		}
		var connected time.Time
		err := c.session(ctx, func() { connected = time.Now(); c.cfg.Online(true) })
		c.cfg.Online(false)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if _, duplicate := errors.AsType[*DuplicateError](err); duplicate {
			return err
		}
		if !connected.IsZero() && time.Since(connected) > stableSessionTime {
			backoff.Reset()
		}
		backoff.Limit(c.longestPause(err))
		c.noteRemoval(err, time.Now())
		c.log.Info("session lost; reconnecting", zap.Error(err), zap.Duration("pause", backoff.Peek()))
		if !backoff.Wait(ctx) {
			return ctx.Err()
		}
		c.ready.Notify()
	}
}

// session runs one connection until it ends.
func (c *Client) session(ctx context.Context, connected func()) error {
	transport, base, err := c.cfg.Leader(ctx)
	if err != nil {
		return err
	}
	if c, ok := transport.(interface{ CloseIdleConnections() }); ok {
		defer c.CloseIdleConnections()
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	g, ctx := errgroup.WithContext(ctx)
	stream, err := c.connect(ctx, transport, base)
	if err != nil {
		return err
	}
	defer context.AfterFunc(ctx, func() { _ = stream.Close() })()
	defer stream.Close()
	beats, replacement := make(chan timing, 1), make(chan []byte)
	// Compute the hash (digest) of the last received state now, because the goroutine that reads from the
	// leader replaces that state (c.last).
	has := c.last.digest()
	g.Go(func() error { return c.cfg.Lost(ctx) })
	g.Go(func() error { return c.write(ctx, stream, has, beats, replacement) })
	g.Go(func() error { return c.read(ctx, g, transport, base, stream, connected, beats, replacement) })
	return g.Wait()
}

// write sends the node's frames to the leader.
func (c *Client) write(ctx context.Context, w io.Writer, has *digest, beats <-chan timing, replacement <-chan []byte) error {
	out := bufio.NewWriter(w)
	ticker := time.NewTicker(timing{period: defaultHeartbeat}.interval())
	defer ticker.Stop()
	c.ready.Notify()
	var r timing
	answer := awaited{reads: &c.reads}
	for {
		var frames []nodeFrame
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-answer.due:
			if answer.missing() {
				return errors.New("the leader does not answer a request to renew leases")
			}
		case r = <-beats:
			ticker.Reset(r.interval())
			frames = []nodeFrame{{Period: r.period, Interval: r.longer, Metered: r.metered}}
		case claim := <-replacement:
			frames = []nodeFrame{{Claim: claim}}
		case <-ticker.C:
			frames = []nodeFrame{{Beat: true}}
		case <-c.ready:
			if frames = c.take(); len(frames) > 0 && frames[0].Hello != nil {
				frames[0].Has, has = has, nil
			}
		}
		for i := range frames {
			if r.metered && frames[i].Renew != nil {
				answer.within(timing{period: r.period}.leaderTimeout() + c.cfg.Link().Stall(sessionLosses))
			}
			text, err := appendFrame(out.AvailableBuffer(), &frames[i])
			if err != nil {
				return err
			}
			if _, err := out.Write(append(text, '\n')); err != nil {
				return err
			}
		}
		if err := out.Flush(); err != nil {
			return err
		}
	}
}

// read processes the leader's frames.
func (c *Client) read(
	ctx context.Context,
	g *errgroup.Group,
	transport http.RoundTripper,
	base string,
	stream io.ReadCloser,
	connected func(),
	beats chan<- timing,
	replacement chan<- []byte,
) error {
	silence := time.AfterFunc(helloTimeout+c.cfg.Link().Stall(sessionLosses), func() { _ = stream.Close() })
	defer silence.Stop()
	var r timing // The session's heartbeat timing is unknown until the leader's first message (the welcome frame) arrives.
	alive := func() { silence.Reset(r.leaderTimeout() + c.cfg.Link().Stall(sessionLosses)) }
	frames := newFrameReader(notifyingReader{stream, func() {
		c.reads.Add(1)
		if r.period > 0 { // Reset the timeout on every read, because a large frame may take longer than the timeout to arrive.
			alive()
		}
	}})
	var f leaderFrame
	if err := frames.next(&f); err != nil {
		return err
	}
	if f.Welcome == nil || f.Welcome.Heartbeat <= 0 {
		return errors.New("the first frame from the leader must be a welcome frame")
	}
	term, claim := f.Welcome.Term, f.Welcome.Claim
	if ok, instead := c.cfg.Follow(term, claim); !ok {
		return c.leaveReplacedLeader(ctx, base, instead, replacement, stream, frames)
	}
	if !c.newest.admits(term, time.Now()) {
		return errDeposed
	}
	c.ticket = f.Welcome.Ticket
	c.refused.Store(nil)
	// An earlier "removed" response may have come from a manager with outdated state that did not know this node yet.
	c.removed.Store(false)
	connected()
	if api.VersionOf(f.Welcome.Features) < api.OldestVersion {
		c.log.Error("the leader runs a version of shoal that is too old; upgrade all nodes to the oldest supported version first",
			zap.Stringer("oldest", api.OldestVersion))
	}
	r = timing{period: f.Welcome.Heartbeat, longer: f.Welcome.Interval, metered: f.Welcome.Metered}
	c.metered = r.metered
	beats <- r
	alive()

	// Apply states in a separate goroutine, because heartbeats must still be read while a state is being applied.
	states := make(chan complete, 1)
	var due uint64 // number of the latest commit that must be acknowledged
	g.Go(func() error { return c.apply(ctx, states) })
	a := newAssembly(*f.Welcome)
	a.remember(c.last)
	for {
		var f leaderFrame
		if err := frames.next(&f); err != nil {
			return err
		}
		if f.Claim != nil {
			claim = f.Claim
		}
		if ok, instead := c.cfg.Follow(term, claim); !ok {
			return c.leaveReplacedLeader(ctx, base, instead, replacement, stream, frames)
		}
		if f.Heartbeat > 0 {
			r = timing{period: f.Heartbeat, longer: f.Interval, metered: f.Metered}
			c.metered = r.metered
		}
		alive()
		switch {
		case f.Heartbeat > 0:
			select {
			case beats <- r:
			case <-ctx.Done():
				return ctx.Err()
			}
		case f.Call != nil:
			if f.Call.Inline {
				c.question()
			}
			g.Go(func() error {
				if f.Call.Inline {
					c.answerInline(ctx, f.Call)
				} else {
					c.answer(ctx, transport, base, f.Call)
				}
				return nil
			})
		case f.Commit != nil:
			s, err := a.state(f.Commit.Index)
			if err != nil {
				return err
			}
			select {
			case <-states: // Discard a state that has not been applied yet, because only the newest state matters.
			default:
			}
			if !f.Commit.Quiet {
				due = f.Commit.Number
			}
			states <- complete{s, due}
			c.last = a
		case f.Renewed != nil:
			c.renewed(f.Renewed)
		case f.Resume:
			a.resume(c.last)
		case f.Packed != nil:
			if err := unpack(f.Packed, a.add); err != nil {
				return err
			}
		default:
			a.add(&f)
		}
	}
}

// notifyingReader is a reader that calls a function whenever it has read data.
type notifyingReader struct {
	io.Reader
	received func()
}

func (h notifyingReader) Read(p []byte) (int, error) {
	n, err := h.Reader.Read(p)
	if n > 0 {
		h.received()
	}
	return n, err
}

// complete is a node's complete state at a commit, together with the commit number to acknowledge after the
// state is applied.
type complete struct {
	state  *api.NodeState
	number uint64
}

// apply applies the states received from the leader one at a time, until ctx is canceled.
func (c *Client) apply(ctx context.Context, states <-chan complete) error {
	var last uint64
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case s := <-states:
			c.forget(s.state)
			if c.cfg.Apply(ctx, s.state) == nil && s.number > last {
				last = s.number
				c.acknowledge(last)
			}
		}
	}
}
