package session

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/containerd/errdefs"
	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"

	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/internal/link"
	"shoal/internal/notify"
)

// MaxMissedPeriods is how many of the cluster's heartbeat periods a node may be
// silent before it is DOWN. It is the same as Swarm's.
const MaxMissedPeriods = 3

// defaultHeartbeat is Swarm's heartbeat period. It applies until the cluster object
// has another.
const defaultHeartbeat = 5 * time.Second

// ServerConfig configures a Server.
type ServerConfig struct {
	Store *store.Store
	// Identify returns the node that sent a request, by its certificate.
	Identify func(*http.Request) (nodeID string, err error)
	// Leader returns the leader, for nodes that connect to another manager; ok is
	// false if it is unknown.
	Leader func() (nodeID, addr string, ok bool)
	Hosts  Hosts
	// Asked gets the services without tasks that clients connect to, by ID.
	Asked *notify.Set
	// Claim returns raft's term, from which nodes know whether other managers have replaced
	// this one, and a proof of it for others. Replaced is called with the proof of managers
	// that a node follows instead. Both are optional.
	Claim    func() (term uint64, claim []byte)
	Replaced func(claim []byte)
	// Renew renews the leases of a node's exclusive tasks, and returns those for which it did. It is
	// optional.
	Renew func(ctx context.Context, nodeID string, taskIDs []string) []string
	Log   *zap.Logger
}

// Hosts reports which hosts this node can reach.
type Hosts interface {
	// Unreachable reports whether a host cannot be reached. It must be fast.
	Unreachable(nodeID string) bool
	// DaemonDown reports whether a host answers although its daemon does not.
	DaemonDown(nodeID string) bool
	// Lost returns since when a host cannot be reached, zero if it can from another node.
	// sure is set if several nodes agree.
	Lost(nodeID string) (since time.Time, sure bool)
	// Link returns the path to a node. It must be fast.
	Link(nodeID string) link.Link
	// Check has a host probed now.
	Check(nodeID string)
	// Watch returns a channel that receives when that may have changed, until stop
	// is called.
	Watch() (news <-chan struct{}, stop func())
}

// Server is the leader's end of all sessions. It refuses requests unless Run is
// running, so that only the leader has sessions.
type Server struct {
	cfg       ServerConfig
	log       *zap.Logger
	calls     calls
	questions questions

	mu               sync.Mutex
	term             context.Context // of the current Run; nil while not leading
	sessions         map[string]*conn
	slowdown         atomic.Int64 // of heartbeats
	opened           int          // sessions since the last round
	journal          *snapshot    // the latest; nil until the store was read
	base             *snapshot    // that new sessions begin with
	sinceBase        int          // rounds
	packs            packs
	tables           tables
	senders          senders
	progress         notify.Chan // a node has applied something
	blocker          string      // the node that releaseDrained found to be the furthest behind
	status           *statusWriter
	heartbeatMonitor *heartbeatMonitor
	usage            usageTable
}

func NewServer(cfg ServerConfig) *Server {
	if cfg.Claim == nil {
		cfg.Claim = func() (uint64, []byte) { return 0, nil }
	}
	if cfg.Replaced == nil {
		cfg.Replaced = func([]byte) {}
	}
	if cfg.Renew == nil {
		cfg.Renew = func(context.Context, string, []string) []string { return nil }
	}
	return &Server{cfg: cfg, log: cfg.Log.Named("session"), sessions: map[string]*conn{}, senders: senders{ready: notify.NewChan()}, progress: notify.NewChan()}
}

// Run serves nodes until ctx ends, which is when this manager stops leading. Every
// node that is READY in the store gets a full timeout to connect.
func (s *Server) Run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	feed := s.cfg.Store.Watch(api.KindCluster, api.KindNode, api.KindService, api.KindRevision, api.KindTask, api.KindNetwork, api.KindSecret, api.KindConfig, api.KindRegistry, api.KindContainerAttachment)
	defer feed.Close()
	status := newStatusWriter(s.cfg.Store, s.log)
	p := newHeartbeatMonitor(s.cfg.Store, s.log, s.heartbeat, s.cfg.Hosts, s.end)

	s.mu.Lock()
	s.term, s.journal, s.base, s.tables, s.status, s.heartbeatMonitor = ctx, nil, nil, tables{}, status, p
	s.mu.Unlock()
	defer s.stop()

	g.Go(func() error { return status.run(ctx) })
	g.Go(func() error { return p.run(ctx) })
	g.Go(func() error { return p.conflicts.run(ctx) })
	g.Go(func() error { return s.watchClaim(ctx) })
	g.Go(func() error { return s.sendHeartbeats(ctx) })
	for range runtime.GOMAXPROCS(0) {
		g.Go(func() error { return s.senders.run(ctx) })
	}
	hosts, unwatch := s.cfg.Hosts.Watch()
	defer unwatch()
	g.Go(func() error {
		var due <-chan time.Time
		for {
			select {
			case <-ctx.Done():
				return ctx.Err()
			case <-feed.Ready():
				if due == nil {
					due = time.After(s.collectTime())
				}
			case <-due:
				due = nil
				s.refresh(feed.TakeView())
			case <-s.progress:
				s.releaseDrained(s.cfg.Store.View())
			case <-hosts:
				// A silent node whose host is also unreachable has a shorter
				// timeout, and does not delay connection draining.
				p.ready.Notify()
				s.releaseDrained(s.cfg.Store.View())
			}
		}
	})
	return g.Wait()
}

// Changes are collected for a moment before they are sent: each message costs the leader
// and the node more than what is in it. The more nodes there are, the longer.
const (
	collectPerNode = 25 * time.Microsecond
	maxCollect     = 100 * time.Millisecond
	// While many nodes connect, most changes are of these, and all others hear of them.
	manyConnect    = 50 // more than one in so many since the last round
	connectCollect = 10 // times as long
)

func (s *Server) collectTime() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	d := min(time.Duration(len(s.sessions))*collectPerNode, maxCollect)
	if s.opened*manyConnect > len(s.sessions) {
		d *= connectCollect
	}
	s.opened = 0
	return d
}

// errReplaced ends sessions: what their nodes have cannot be compared with the store.
var errReplaced = errors.New("the store was replaced by a snapshot")

// refresh adds a round to the journal and wakes the sessions whose nodes need
// something of it.
func (s *Server) refresh(v *store.View, dirty []store.Dirty, all bool) {
	last, _, now := s.latest()
	var before shared
	if last != nil {
		before = last.shared
	}
	r := &snapshot{round: &round{}, view: v}
	var (
		changes []change
		left    []string
	)
	r.shared, changes, left = before.advance(v, dirty, all)
	next := now.refresh(v, r.shared.endpoints, left, all)
	own := ownChanges(v, dirty, all)
	if last != nil {
		r.number, r.total = last.number+1, last.total
	}
	r.summarize(changes)

	s.mu.Lock()
	switch {
	case last == nil:
	case all:
		r.series = last.series + 1
	default:
		r.series = last.series
		last.next.Store(r.round)
	}
	if s.sinceBase++; s.base == nil || all || s.sinceBase > maxSinceBase {
		s.base, s.sinceBase = &snapshot{round: r.round, shared: r.shared}, 0 // the view would keep what it has
	}
	s.journal, s.tables = r, next // only this goroutine and releaseDrained replace them
	var woken []*conn
	for id, c := range s.sessions {
		if all && last != nil {
			c.cancel(errReplaced)
			continue
		}
		change := own.node[id]
		if own.all {
			change = &ownChange{all: true}
		}
		if change != nil {
			c.own.add(*change)
		}
		if change != nil && change.news() || next.generation != now.generation || c.needs(r.round) {
			woken = append(woken, c)
		}
	}
	s.mu.Unlock()
	s.senders.wake(woken...)
	s.releaseDrained(v)
}

// maxSinceBase bounds how many rounds new sessions have to read on.
const maxSinceBase = 100

// latest returns the end of the journal, nil before the first round, the round that new
// sessions begin with, which is never later, and the tables.
func (s *Server) latest() (end, base *snapshot, now tables) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.journal, s.base, s.tables
}

// all returns all sessions.
func (s *Server) all() []*conn {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.AppendSeq(make([]*conn, 0, len(s.sessions)), maps.Values(s.sessions))
}

// stop ends all sessions and waits for their handlers, so that none of them writes
// in a later leadership.
func (s *Server) stop() {
	s.mu.Lock()
	s.term = nil
	s.mu.Unlock()
	open := s.all()
	// All at once: nodes connect again as soon as their session ends, and what that takes
	// of the processor would delay the end of the others.
	for _, c := range open {
		c.cancel(errors.New("this manager does not lead any more"))
	}
	for _, c := range open {
		<-c.done
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.journal, s.base, s.tables = nil, nil, tables{}
	s.packs.clear()
	s.senders.clear()
}

func (s *Server) heartbeat() time.Duration {
	if c := s.cfg.Store.View().Cluster(); c != nil && c.Spec.Dispatcher.HeartbeatPeriod > 0 {
		return c.Spec.Dispatcher.HeartbeatPeriod
	}
	return defaultHeartbeat
}

// ServeHTTP serves PathSession and PathCall.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	nodeID, err := s.cfg.Identify(r)
	if err != nil {
		http.Error(w, err.Error(), http.StatusForbidden)
		return
	}
	if id, ok := strings.CutPrefix(r.URL.Path, PathCall); ok {
		s.calls.answer(w, r, nodeID, id)
		return
	}
	if r.URL.Path != PathSession || r.Method != http.MethodPost || r.Header.Get("Upgrade") != protocol {
		http.NotFound(w, r)
		return
	}
	c, err := s.open(r.Context(), nodeID)
	if err != nil {
		if id, addr, ok := s.cfg.Leader(); ok {
			w.Header().Set(LeaderHeader, id+" "+addr)
		}
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	defer s.close(c)
	err = c.serve(w)
	if err != nil && !errors.Is(err, io.EOF) && r.Context().Err() == nil {
		s.log.Info("session ended", zap.String("node", nodeID), zap.Error(err))
	}
}

// open registers a session. A node has only one: a second ends the first, which
// must be a connection that the node has given up.
func (s *Server) open(ctx context.Context, nodeID string) (*conn, error) {
	for {
		s.mu.Lock()
		if s.term == nil {
			s.mu.Unlock()
			return nil, errors.New("this manager does not lead")
		}
		if _, ok := s.cfg.Store.View().Nodes.Get(nodeID); !ok {
			s.mu.Unlock()
			return nil, fmt.Errorf("node %s is not a member of this cluster", nodeID)
		}
		old := s.sessions[nodeID]
		if old == nil {
			c := newConn(s, ctx, nodeID)
			term := s.term
			stop := context.AfterFunc(term, func() { c.cancel(context.Cause(term)) })
			c.onClose = func() { stop() }
			s.sessions[nodeID] = c
			s.opened++
			s.countSessions()
			s.mu.Unlock()
			return c, nil
		}
		s.mu.Unlock()
		old.cancel(errors.New("replaced by a newer session"))
		<-old.done
	}
}

// end closes the session of a node, if it has one.
func (s *Server) end(nodeID string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if c := s.sessions[nodeID]; c != nil {
		c.cancel(errors.New("no sign of life"))
	}
}

func (s *Server) close(c *conn) {
	c.onClose()
	s.mu.Lock()
	if s.sessions[c.nodeID] == c {
		delete(s.sessions, c.nodeID)
		s.countSessions()
	}
	s.mu.Unlock()
	s.progress.Notify()
	s.calls.drop(c)
	s.questions.drop(c)
	close(c.done)
}

// Call runs a method on a node and returns its output, which the caller must close.
// It fails at once if the node has no session, or when the node returns an error.
func (s *Server) Call(ctx context.Context, nodeID, method string, args any) (io.ReadCloser, error) {
	return s.call(ctx, nodeID, method, args, nil)
}

// Open runs a method that takes input. Reads return its output, and writes are its
// input, until Close. A write may block until the method reads it.
func (s *Server) Open(ctx context.Context, nodeID, method string, args any) (io.ReadWriteCloser, error) {
	input, w := io.Pipe()
	out, err := s.call(ctx, nodeID, method, args, input)
	if err != nil {
		return nil, err
	}
	return &streamCall{ReadCloser: out, Writer: w, input: w}, nil
}

// streamCall is a call with output and input.
type streamCall struct {
	io.ReadCloser
	io.Writer
	input *io.PipeWriter
}

func (c *streamCall) Close() error {
	return errors.Join(c.input.Close(), c.ReadCloser.Close())
}

func (s *Server) call(ctx context.Context, nodeID, method string, args any, input *io.PipeReader) (io.ReadCloser, error) {
	raw, err := json.Marshal(args)
	if err != nil {
		return nil, fmt.Errorf("call %s: %w", method, err)
	}
	s.mu.Lock()
	c := s.sessions[nodeID]
	s.mu.Unlock()
	if c == nil {
		return nil, notConnected(nodeID)
	}
	return s.calls.do(ctx, c, method, raw, input)
}

func notConnected(nodeID string) error {
	return errdefs.ErrUnavailable.WithMessage(fmt.Sprintf("node %s is not connected: try again; if it stays so, 'shoal doctor' on the node says why", nodeID))
}

// Connected returns the nodes that have a session.
func (s *Server) Connected() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	ids := make([]string, 0, len(s.sessions))
	for id := range s.sessions {
		ids = append(ids, id)
	}
	return ids
}
