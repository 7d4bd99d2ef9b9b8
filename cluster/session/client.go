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

	"shoal/internal/api"
	"shoal/internal/link"
	"shoal/internal/notify"
)

// Bounds of the backoff between attempts to connect. It starts short, because a
// manager that restarts is back within a second.
const (
	minPause = 50 * time.Millisecond
	// steady is how long a session must last for the next pause to be short again: an error
	// may come back after each welcome.
	steady   = 10 * time.Second
	maxPause = 2 * time.Second
)

// Method handles a call and writes its output to w. If it returns an error before
// it has written anything, the caller gets that error. So a method whose output may
// take long writes an empty slice as soon as it has succeeded in starting.
type Method func(ctx context.Context, args json.RawMessage, w io.Writer) error

// StreamMethod is a method that also reads input. It may read from in only after it
// has begun to write.
type StreamMethod func(ctx context.Context, args json.RawMessage, in io.ReadCloser, w io.Writer) error

// ClientConfig configures a Client.
type ClientConfig struct {
	// Leader returns a transport to the manager that probably leads, and its base
	// URL.
	Leader func(ctx context.Context) (Transport, string, error)
	// Moved is called when a manager names another one as the leader.
	Moved func(nodeID, addr string)
	// Apply receives complete states in order. While it runs, newer states replace
	// each other, so it then gets only the newest. It may block. If it returns nil,
	// this node sends new connections only to tasks in that state, and the client
	// acknowledges this to the leader.
	Apply   func(ctx context.Context, s *api.NodeState) error
	Methods map[string]Method
	// StreamMethods are more methods, with other names.
	StreamMethods map[string]StreamMethod
	// Outbox has what the node sends; NewClient creates one if it is nil.
	Outbox *Outbox
	// Online, if set, is called when a session with the leader begins and ends.
	Online func(bool)
	// Follow, if set, reports whether the node may follow a leader with this term and claim.
	// If other managers have replaced that leader, it returns their claim. It is asked for
	// every frame, as the node may hear of them at any time.
	Follow func(term uint64, claim []byte) (ok bool, instead []byte)
	// Lost, if set, returns an error when the manager that Leader returned last is known to be lost,
	// which ends the session before it times out.
	Lost func(ctx context.Context) error
	// Link, if set, returns the path to that manager.
	Link func() link.Link
	Log  *zap.Logger
}

// Client is the node's end of the session. When the connection ends, it connects to
// the current leader and sends everything again.
type Client struct {
	*Outbox
	cfg     ClientConfig
	log     *zap.Logger
	last    *assembly // with the last complete state; nil before that
	metered bool      // the last session was
	newest  newestTerm
	reads   atomic.Uint64 // counts those that have received something from a leader

	refused  atomic.Pointer[replacedError] // the leader that the node does not follow; nil during a session
	removed  atomic.Bool                   // see Removed
	refusals refusals                      // only Run uses it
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

// Run keeps a session open until ctx ends.
func (c *Client) Run(ctx context.Context) error {
	pause := minPause
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-c.ready:
		}
		if !c.again() {
			continue
		}
		var connected time.Time
		err := c.session(ctx, func() { connected = time.Now(); c.cfg.Online(true) })
		c.cfg.Online(false)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if !connected.IsZero() && time.Since(connected) > steady {
			pause = minPause
		}
		pause = min(pause, c.longestPause(err))
		c.noteRemoval(err, time.Now())
		c.log.Info("session lost; reconnecting", zap.Error(err), zap.Duration("pause", pause))
		// Jitter keeps a thousand nodes from connecting to a new leader at once.
		if !notify.Sleep(ctx, pause/2+rand.N(pause)) {
			return ctx.Err()
		}
		pause *= 2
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
	has := c.last.digest() // read replaces it
	g.Go(func() error { return c.cfg.Lost(ctx) })
	g.Go(func() error { return c.write(ctx, stream, has, beats, replacement) })
	g.Go(func() error { return c.read(ctx, g, transport, base, stream, connected, beats, replacement) })
	return g.Wait()
}

// write sends the node's frames.
func (c *Client) write(ctx context.Context, w io.Writer, has *digest, beats <-chan timing, replacement <-chan []byte) error {
	out := bufio.NewWriter(w)
	enc := json.NewEncoder(out)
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
				answer.within(timing{period: r.period}.patience() + c.cfg.Link().Stall(sessionLosses))
			}
			if err := enc.Encode(&frames[i]); err != nil {
				return err
			}
		}
		if err := out.Flush(); err != nil {
			return err
		}
	}
}

// read processes the leader's frames.
func (c *Client) read(ctx context.Context, g *errgroup.Group, transport http.RoundTripper, base string, stream io.ReadCloser, connected func(), beats chan<- timing, replacement chan<- []byte) error {
	silence := time.AfterFunc(helloTimeout+c.cfg.Link().Stall(sessionLosses), func() { _ = stream.Close() })
	defer silence.Stop()
	var r timing // not known before the welcome
	alive := func() { silence.Reset(r.patience() + c.cfg.Link().Stall(sessionLosses)) }
	frames := newFrameReader(heard{stream, func() {
		c.reads.Add(1)
		if r.period > 0 { // a large frame may take longer than that to arrive
			alive()
		}
	}})
	var f leaderFrame
	if err := frames.next(&f); err != nil {
		return err
	}
	if f.Welcome == nil || f.Welcome.Heartbeat <= 0 {
		return errors.New("the first frame of the leader must be a welcome")
	}
	term, claim := f.Welcome.Term, f.Welcome.Claim
	if ok, instead := c.cfg.Follow(term, claim); !ok {
		return c.part(ctx, base, instead, replacement, stream, frames)
	}
	if !c.newest.admits(term, time.Now()) {
		return errDeposed
	}
	c.refused.Store(nil)
	c.removed.Store(false) // a manager that was behind may not have known the node yet
	connected()
	r = timing{f.Welcome.Heartbeat, f.Welcome.Interval, f.Welcome.Metered}
	c.metered = r.metered
	beats <- r
	alive()

	// Apply states concurrently: heartbeats must be read meanwhile.
	states := make(chan complete, 1)
	var due uint64 // the last commit to acknowledge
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
			return c.part(ctx, base, instead, replacement, stream, frames)
		}
		if f.Heartbeat > 0 {
			r = timing{f.Heartbeat, f.Interval, f.Metered}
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
			case <-states: // only the newest state counts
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

// heard is a reader that calls a function whenever it has received something.
type heard struct {
	io.Reader
	received func()
}

func (h heard) Read(p []byte) (int, error) {
	n, err := h.Reader.Read(p)
	if n > 0 {
		h.received()
	}
	return n, err
}

// complete is a state at a commit, with the last number to acknowledge once it is applied.
type complete struct {
	state  *api.NodeState
	number uint64
}

// apply applies one state after the other, until ctx ends.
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
