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

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/link"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// MaxMissedPeriods is the number of heartbeat periods for which a node may be silent before it is declared
// DOWN. Swarm uses the same value.
const MaxMissedPeriods = 3

// defaultHeartbeat is Swarm's default heartbeat period. It applies unless the cluster object specifies a
// different period.
const defaultHeartbeat = 5 * time.Second

// ServerConfig configures a Server.
type ServerConfig struct {
	// Own returns this manager's own node, and HasLostQuorum reports whether it is the only node that can be called.
	// Either both are set, or neither.
	Own           func() *Local
	HasLostQuorum func() bool

	Store *store.Store
	// Identify returns the ID of the node that sent a request, based on the node's certificate.
	Identify func(*http.Request) (nodeID string, err error)
	// Leader returns the current leader, so that nodes that connect to another manager can be redirected. ok
	// is false if the leader is unknown.
	Leader func() (nodeID, addr string, ok bool)
	Hosts  Hosts
	// Asked receives the IDs of services that are scaled to zero and that clients are trying to connect to.
	Asked *notify.Set
	// Claim returns the raft term and a proof of leadership that can be shown to other nodes. Nodes use the
	// term to detect whether other managers have replaced this leader. Replaced is called with the proof of
	// leadership from the managers that a node follows instead. Both functions are optional.
	Claim    func() (term uint64, claim []byte)
	Replaced func(claim []byte)
	// Renew renews the leases of a node's exclusive tasks, and returns the tasks whose leases were renewed.
	// It is optional.
	Renew func(ctx context.Context, nodeID string, taskIDs []string) []string
	// Machine identifies this manager's own host.
	Machine api.Machine
	Log     *zap.Logger
}

// Hosts reports which hosts this node can reach.
type Hosts interface {
	// Unreachable reports whether a host cannot be reached. It must be fast.
	Unreachable(nodeID string) bool
	// DaemonDown reports whether a host responds even though its shoal daemon does not.
	DaemonDown(nodeID string) bool
	// Lost returns the time since which a host has been unreachable, or zero if another node can reach the
	// host. sure is true if several nodes agree that the host is unreachable.
	Lost(nodeID string) (since time.Time, sure bool)
	// Link returns information about the network path to a node. It must be fast.
	Link(nodeID string) link.Link
	// Check triggers an immediate probe of a host.
	Check(nodeID string)
	// Watch returns a channel that is signaled whenever the reachability of a host may have changed, until
	// stop is called.
	Watch() (news <-chan struct{}, stop func())
}

// Server is the leader's end of all node sessions. It rejects requests unless Run is running, so that only
// the leader has sessions.
type Server struct {
	cfg       ServerConfig
	log       *zap.Logger
	calls     calls
	questions questions
	oldNodes  oldNodes

	mu sync.Mutex
	// term is the context of the current call to Run. It is nil while this manager is not the leader.
	term      context.Context
	sessions  map[string]*conn
	slowdown  atomic.Int64 // slowdown is the factor by which the heartbeat interval is lengthened.
	opened    int          // opened is the number of sessions opened since the last journal round.
	delivered time.Time    // delivered is when the nodes should have received and answered the last journal round.
	journal   *snapshot    // journal is the latest journal round. It is nil until the store has been read.
	base      *snapshot    // base is the snapshot that new sessions start from.
	sinceBase int          // sinceBase is the number of journal rounds since base.
	packs     packs
	tables    tables
	senders   senders
	progress  notify.Chan // progress is signaled when a node has applied a state update.
	// timingChanged is signaled when a node is told its heartbeat timing.
	timingChanged notify.Chan
	// blocker is the node that releaseDrained found to be the furthest behind in applying state updates.
	blocker          string
	status           *statusWriter
	heartbeatMonitor *heartbeatMonitor
	usage            usageTable
	// appLogins has its own lock.
	appLogins appLogins
	// certificates is the version that AnnounceCertificates has got last.
	certificates string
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
	return &Server{
		cfg: cfg, log: cfg.Log.Named("session"), sessions: map[string]*conn{},
		senders: senders{ready: notify.NewChan()}, progress: notify.NewChan(), timingChanged: notify.NewChan(),
	}
}

// Run serves node sessions until ctx is canceled, which happens when this manager loses leadership. Every
// node that is READY in the store gets a full heartbeat timeout to connect.
func (s *Server) Run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	feed := s.cfg.Store.Watch(
		api.KindCluster,
		api.KindNode,
		api.KindService,
		api.KindRevision,
		api.KindTask,
		api.KindNetwork,
		api.KindSecret,
		api.KindConfig,
		api.KindRegistry,
		api.KindContainerAttachment,
		api.KindVolume,
		api.KindToken,
		api.KindRole,
		api.KindStackPreview,
		api.KindGitStack,
	)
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
				// A node that is missing heartbeats and whose host is also unreachable has a shorter timeout,
				// and does not delay connection draining.
				p.ready.Notify()
				s.releaseDrained(s.cfg.Store.View())
			}
		}
	})
	return g.Wait()
}

// Changes are batched for a short time before they are sent, because the overhead of each message costs the
// leader and the node more than its content. The batching delay grows with the number of nodes.
const (
	collectPerNode = 25 * time.Microsecond
	maxCollect     = 100 * time.Millisecond
	// While many nodes are connecting, most changes concern those nodes and must be sent to all other nodes,
	// so the batching delay is increased.
	manyConnect    = 50 // Many nodes are connecting if more than one in this number of sessions was opened since the last round.
	connectCollect = 10 // The batching delay is multiplied by this factor while many nodes are connecting.

	// A round that is sent to many nodes delays the next round. Otherwise, during a large rolling update, sending
	// would take the CPU time that the update needs, and each round would carry only a few changes.
	deliveryPerNode = 100 * time.Microsecond
	maxDelivery     = 250 * time.Millisecond
)

// collectTime returns how long a change waits for further changes before the next journal round.
func (s *Server) collectTime() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	d := min(time.Duration(len(s.sessions))*collectPerNode, maxCollect)
	if s.opened*manyConnect > len(s.sessions) {
		d *= connectCollect
	}
	s.opened = 0
	return max(d, time.Until(s.delivered))
}

// errReplaced closes all sessions after the store is replaced by a snapshot, because the state that the nodes
// have can no longer be compared with the store.
var errReplaced = errors.New("the store was replaced by a snapshot")

// refresh adds a round to the journal and wakes the sessions whose nodes need any of the round's changes.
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
		// Omit the store view, which would keep old objects in memory.
		s.base, s.sinceBase = &snapshot{round: r.round, shared: r.shared}, 0
	}
	s.journal, s.tables = r, next // Only this goroutine and releaseDrained replace these fields.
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
		if change != nil && change.mustBeSent() || next.generation != now.generation || c.needs(r.round) {
			woken = append(woken, c)
		}
	}
	s.delivered = time.Now().Add(min(time.Duration(len(woken))*deliveryPerNode, maxDelivery))
	s.mu.Unlock()
	s.senders.wake(woken...)
	s.releaseDrained(v)
}

// maxSinceBase is the maximum number of journal rounds that a new session must replay after the base snapshot.
const maxSinceBase = 100

// latest returns the newest journal round (nil before the first round), the base snapshot that new sessions
// start from, and the current tables. The base snapshot is never newer than the newest round.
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

// stop closes all sessions and waits for their handlers to return, so that no handler writes to the store
// during a later period of leadership.
func (s *Server) stop() {
	s.mu.Lock()
	s.term = nil
	s.mu.Unlock()
	open := s.all()
	// Cancel all sessions before waiting for any of them. Nodes reconnect as soon as their session closes,
	// and the CPU load of those reconnections would delay closing the other sessions.
	for _, c := range open {
		c.cancel(errors.New("this manager is no longer the leader"))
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
		api.SetReasonHeader(w.Header(), err)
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
	if s.oldNodes.refuses(nodeID, r) {
		http.Error(w, errTooOld.Error(), http.StatusPreconditionFailed)
		return
	}
	machine := candidateOf(r)
	if err := s.admit(r.Context(), nodeID, machine); err != nil {
		if duplicate, ok := errors.AsType[*DuplicateError](err); ok {
			w.Header().Set(holderHeader, duplicate.Holder)
		}
		api.SetReasonHeader(w.Header(), err)
		http.Error(w, err.Error(), http.StatusConflict)
		return
	}
	c, err := s.open(r.Context(), nodeID, machine)
	if err != nil {
		if id, addr, ok := s.cfg.Leader(); ok {
			w.Header().Set(LeaderHeader, id+" "+addr)
		}
		api.SetReasonHeader(w.Header(), err)
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	defer s.close(c)
	err = c.serve(w)
	if err != nil && !errors.Is(err, io.EOF) && r.Context().Err() == nil {
		s.log.Info("session ended", zap.String("node", nodeID), zap.Error(err))
	}
}

// open registers a new session. A node can have only one session, so a new session closes the old one. By
// this point, admit has determined that the node abandoned the old connection.
func (s *Server) open(ctx context.Context, nodeID string, machine candidate) (*conn, error) {
	for {
		s.mu.Lock()
		if s.term == nil {
			s.mu.Unlock()
			return nil, errors.New("this manager is not the leader")
		}
		if _, ok := s.cfg.Store.View().Nodes.Get(nodeID); !ok {
			s.mu.Unlock()
			return nil, fmt.Errorf("node %s is not a member of this cluster", nodeID)
		}
		old := s.sessions[nodeID]
		if old == nil {
			c := newConn(s, ctx, nodeID)
			c.candidate = machine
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
		c.cancel(errors.New("no heartbeat received from the node"))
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

// callForOutput runs a method on a node and returns its output, which the caller must close.
// It fails at once if the node has no session, or when the node returns an error.
func (s *Server) callForOutput(ctx context.Context, nodeID, method string, args any) (io.ReadCloser, error) {
	return s.call(ctx, s.withoutQuorum(), nodeID, method, args, nil)
}

// callWithInput runs a method that takes input. Reads return its output, and writes are its
// input, until Close. A write may block until the method reads it. If own is not nil, it runs the method.
func (s *Server) callWithInput(ctx context.Context, own *Local, nodeID, method string, args any) (io.ReadWriteCloser, error) {
	input, w := io.Pipe()
	out, err := s.call(ctx, own, nodeID, method, args, input)
	if err != nil {
		return nil, err
	}
	return &streamCall{ReadCloser: out, Writer: w, input: w}, nil
}

// streamCall is a method call on a node that streams both input and output.
type streamCall struct {
	io.ReadCloser
	io.Writer
	input *io.PipeWriter
}

func (c *streamCall) Close() error {
	return errors.Join(c.input.Close(), c.ReadCloser.Close())
}

func (s *Server) call(ctx context.Context, own *Local, nodeID, method string, args any, input *io.PipeReader) (io.ReadCloser, error) {
	raw, err := json.Marshal(args)
	if err != nil {
		return nil, fmt.Errorf("call %s: %w", method, err)
	}
	if own != nil {
		return own.call(ctx, nodeID, method, raw, input)
	}
	s.mu.Lock()
	c := s.sessions[nodeID]
	s.mu.Unlock()
	if c == nil {
		return nil, notConnected(nodeID)
	}
	return s.calls.do(ctx, c, method, raw, input)
}

// NotConnected describes a node for which a request has failed with api.ReasonNodeNotConnected.
const NotConnected = "not connected: try again; if the problem persists, run 'shoal doctor' on the node to find the cause"

func notConnected(nodeID string) error {
	err := errdefs.ErrUnavailable.WithMessage(fmt.Sprintf("node %s is %s", nodeID, NotConnected))
	return api.WithReason(err, api.Reason{Code: api.ReasonNodeNotConnected, Name: nodeID})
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
