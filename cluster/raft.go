package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/containerd/errdefs"
	"github.com/hashicorp/raft"
	"go.uber.org/zap"
	"golang.org/x/sync/semaphore"

	"shoal/cluster/seal"
	"shoal/cluster/store"
	"shoal/internal/link"
	"shoal/internal/notify"
)

const (
	// maxPending bounds the bytes that may wait to be committed. Beyond it, callers
	// block in Apply before anything is proposed.
	maxPending = 64 << 20

	// perEntry is the overhead that a proposal counts for in addition to its data.
	perEntry = 4 << 10

	// drainTime is how long a stop waits for proposals in flight. They end as soon
	// as the disk or the quorum answers, or when the leader's lease expires.
	drainTime = 3 * time.Second
)

// Start says what to do if there is no raft log.
type Start int

const (
	Restart   Start = iota // fail: this node has been a manager before
	Bootstrap              // create a cluster with this node as its only voter
	Join                   // start empty; the leader sends the log
	Recover                // continue as the only voter, without the other managers: see recover.go
)

// RaftConfig configures a Raft. Zero durations and counts mean defaults.
type RaftConfig struct {
	Dir       string    // contains raft.wal and snapshots/
	Key       *seal.Key // seals both; its owner's node ID is the server ID and the raft address
	Start     Start
	After     Epoch // Recover begins a higher one
	Machine   StateMachine
	Transport func() (raft.Transport, error) // called once by Run, which closes it
	Links     Links                          // lengthen the timeouts; nil: all servers are in one LAN
	Logger    *zap.Logger

	SnapshotEntries uint64 // entries between snapshots, 10000
	TrailingEntries uint64 // entries kept behind a snapshot for slow followers, 500
	RetainSnapshots int    // 2
	SnapshotSize    int64  // least data of entries between snapshots, 64 MB; see logsize.go

	// ElectionTimeout is how long followers wait for the leader before they start
	// an election, 300 ms in a LAN. The leader sends heartbeats every 30 to 60 ms, so at
	// least five in a row must be lost. DESIGN.md has measurements.
	ElectionTimeout time.Duration

	// SnapshotCheck is how often raft checks whether a snapshot is due, 5 s.
	SnapshotCheck time.Duration
}

func (c *RaftConfig) setDefaults() {
	def := func(d *time.Duration, v time.Duration) {
		if *d == 0 {
			*d = v
		}
	}
	def(&c.ElectionTimeout, 300*time.Millisecond)
	def(&c.SnapshotCheck, 5*time.Second)
	if c.SnapshotEntries == 0 {
		c.SnapshotEntries = 10000
	}
	if c.TrailingEntries == 0 {
		c.TrailingEntries = 500
	}
	if c.SnapshotSize == 0 {
		c.SnapshotSize = minLogSize
	}
	if c.RetainSnapshots == 0 {
		c.RetainSnapshots = 2
	}
	if c.Links == nil {
		c.Links = func(string) link.Link { return link.Link{} }
	}
	if c.Logger == nil {
		c.Logger = zap.NewNop()
	}
}

// Raft is one member of the raft group. Before and after Run, its methods return an
// error that raft is not running.
type Raft struct {
	cfg     RaftConfig
	nodeID  string
	log     *zap.Logger
	lead    leadership
	fatal   chan error // the first failure of the log store
	failure atomic.Pointer[error]
	ready   chan struct{}
	pending *semaphore.Weighted

	disk     atomic.Uint64 // last index on disk when raft started
	replayed atomic.Bool   // whether the state machine has applied the log up to disk

	leaving atomic.Int32 // leadership transfers in progress; proposals are refused meanwhile

	leaderSeen signal // fires when raft starts or ends, and when the known leader changes

	confirmations confirmations
	barrierTerm   atomic.Uint64 // the last term in which a barrier has passed

	configuring sync.Mutex // see reconfigure

	mu        sync.RWMutex
	raft      *raft.Raft     // nil unless running
	snapshots *snapshotStore // raft's snapshot store
}

// NewRaft returns a member; Run opens its files and starts raft.
func NewRaft(cfg RaftConfig) *Raft {
	cfg.setDefaults()
	return &Raft{
		cfg:     cfg,
		nodeID:  cfg.Key.Owner().NodeID,
		log:     cfg.Logger.Named("raft"),
		fatal:   make(chan error, 1),
		ready:   make(chan struct{}),
		pending: semaphore.NewWeighted(maxPending),
	}
}

// Ready returns a channel that closes when the files are open and raft accepts
// calls. The state machine then has the newest snapshot; raft applies the log after
// it once a leader says how much was committed. WaitLeader waits for a leader.
func (r *Raft) Ready() <-chan struct{} { return r.ready }

// begin returns raft. The caller must hold some of pending: a stop waits until all
// of it is released.
func (r *Raft) begin() (*raft.Raft, error) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	if r.raft == nil {
		return nil, r.notRunning()
	}
	return r.raft, nil
}

// await runs one of raft's calls, which take no context, and stops waiting when ctx
// ends; the call keeps its weight until it returns. interrupted reports whether ctx
// ended after the call had begun.
func (r *Raft) await(ctx context.Context, weight int64, call func(*raft.Raft) error) (interrupted bool, err error) {
	if err := r.pending.Acquire(ctx, weight); err != nil {
		return false, err
	}
	h, err := r.begin()
	if err != nil {
		r.pending.Release(weight)
		return false, err
	}
	result := make(chan error, 1)
	go func() {
		defer r.pending.Release(weight)
		result <- call(h)
	}()
	select {
	case err := <-result:
		return false, err
	case <-ctx.Done():
		return true, ctx.Err()
	}
}

// Apply proposes one entry and returns after this node has applied it; the error
// may then be the state machine's own. Any other error is one of
//   - store.ErrTooLarge, *NotLeaderError, one of kind Unavailable, or ctx's own:
//     nothing was proposed;
//   - *UnknownOutcomeError: it was proposed, and the outcome is unknown.
//
// data must not be changed afterwards, whatever the outcome.
func (r *Raft) Apply(ctx context.Context, data []byte) error {
	if len(data) > store.MaxTxn {
		return fmt.Errorf("%w: %d bytes, limit %d", store.ErrTooLarge, len(data), store.MaxTxn)
	}
	interrupted, err := r.await(ctx, int64(len(data))+perEntry, func(h *raft.Raft) error {
		if r.leaving.Load() > 0 {
			return &NotLeaderError{} // the next leader is not known yet
		}
		f := h.Apply(data, 0)
		if err := f.Error(); err != nil {
			return r.proposalError(err)
		}
		if err, ok := f.Response().(error); ok {
			return stateMachineError{err}
		}
		return nil
	})
	if interrupted {
		return &UnknownOutcomeError{Cause: err}
	}
	var own stateMachineError
	if errors.As(err, &own) {
		return own.error
	}
	return err
}

// stateMachineError marks an error of the state machine, so that it is not taken
// for one of raft's.
type stateMachineError struct{ error }

func (r *Raft) proposalError(err error) error {
	switch {
	case errors.Is(err, raft.ErrNotLeader):
		return r.notLeader()
	case errors.Is(err, raft.ErrLeadershipTransferInProgress):
		return &NotLeaderError{} // the next leader is not known yet
	default:
		// Leadership lost with the entry in flight, a shutdown, or a failed write.
		// The entry may be on disk in each case.
		return &UnknownOutcomeError{Cause: err, LeaderChanged: errors.Is(err, raft.ErrLeadershipLost)}
	}
}

func (r *Raft) notLeader() error {
	id, self := r.Leader()
	if self { // this node has become leader since it refused
		id = ""
	}
	return &NotLeaderError{LeaderID: id}
}

// queryError translates raft's errors for calls that change nothing, and so have no
// unknown outcome.
func (r *Raft) queryError(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrLeadershipLost):
		return r.notLeader()
	case errors.Is(err, raft.ErrLeadershipTransferInProgress):
		return &NotLeaderError{}
	case errors.Is(err, raft.ErrRaftShutdown):
		return r.notRunning()
	default:
		return err
	}
}

func (r *Raft) query(ctx context.Context, call func(*raft.Raft) error) error {
	_, err := r.await(ctx, perEntry, func(h *raft.Raft) error { return r.queryError(call(h)) })
	return err
}

// Barrier returns when this node has applied everything that was committed before
// the call. It works only on the leader.
func (r *Raft) Barrier(ctx context.Context) error {
	return r.query(ctx, func(h *raft.Raft) error {
		term := h.CurrentTerm()
		err := h.Barrier(0).Error()
		if err == nil {
			r.barrierTerm.Store(term)
		}
		return err
	})
}

// RunAsLeader runs fn whenever this node leads, until ctx ends. fn starts after a
// barrier, so it sees everything that earlier leaders committed, and its context
// ends with the leadership. In the next leadership, even one a moment later, fn
// starts only after the previous call has returned. If fn fails while this node
// leads, it runs again after a pause and another barrier; if it returns nil, it
// runs again only in the next leadership.
func (r *Raft) RunAsLeader(ctx context.Context, fn func(context.Context) error) error {
	return r.lead.runAsLeader(ctx, r.barrierUntil, fn, func(err error) {
		r.log.Warn("leader's work interrupted; restarting it", zap.Error(err))
	})
}

// barrierUntil retries the barrier while this leadership lasts. During a leadership
// transfer raft refuses barriers, and if the transfer fails it goes on leading.
func (r *Raft) barrierUntil(ctx context.Context) error {
	for {
		err := r.Barrier(ctx)
		if err == nil || ctx.Err() != nil {
			return err
		}
		if !notify.Sleep(ctx, 20*time.Millisecond) {
			return ctx.Err()
		}
	}
}

// Leader returns the node ID of the known leader, empty if none, and whether that
// is this node.
func (r *Raft) Leader() (nodeID string, self bool) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	if r.raft == nil {
		return "", false
	}
	_, id := r.raft.LeaderWithID()
	return string(id), string(id) == r.nodeID
}

// WaitLeader waits until a leader is known and returns its node ID.
func (r *Raft) WaitLeader(ctx context.Context) (string, error) { return r.NextLeader(ctx, "") }

// NextLeader waits until a leader other than the given one is known, and returns
// its node ID.
func (r *Raft) NextLeader(ctx context.Context, than string) (string, error) {
	for {
		seen := r.leaderSeen.next()
		if id, _ := r.Leader(); id != "" && id != than {
			return id, nil
		}
		select {
		case <-seen:
		case <-ctx.Done():
			return "", ctx.Err()
		}
	}
}

// Snapshots configures when raft takes snapshots, and what it keeps besides the
// newest.
type Snapshots struct {
	Entries  uint64 // log entries between snapshots, at least 1
	Trailing uint64 // log entries kept behind a snapshot for slow followers
	Retain   int    // snapshots kept, at least 1
}

// SetSnapshots changes the snapshot configuration while raft runs.
func (r *Raft) SetSnapshots(s Snapshots) error {
	if s.Entries == 0 || s.Retain < 1 {
		return fmt.Errorf("raft needs at least one entry between snapshots, and one snapshot: %w", errdefs.ErrInvalidArgument)
	}
	r.mu.RLock()
	defer r.mu.RUnlock()
	if r.raft == nil {
		return r.notRunning()
	}
	err := r.reconfigure(r.raft, func(c *raft.Config) { c.SnapshotThreshold, c.TrailingLogs = s.Entries, s.Trailing })
	return errors.Join(err, r.snapshots.keep(s.Retain))
}

func (r *Raft) Snapshot(ctx context.Context) error {
	return r.query(ctx, func(h *raft.Raft) error {
		err := h.Snapshot().Error()
		if errors.Is(err, raft.ErrNothingNewToSnapshot) {
			return nil
		}
		return err
	})
}

// Stats describes a member's state, for operators and metrics.
type Stats struct {
	State        string // Follower, Candidate, Leader, Shutdown
	LeaderID     string
	Term         uint64
	LastIndex    uint64
	CommitIndex  uint64
	AppliedIndex uint64
	Servers      []Server
}

// Replayed reports whether the state machine has applied everything that was on
// disk when this member started. Until a leader says how much of the log is
// committed, it has only the last snapshot, which may be much older.
func (r *Raft) Replayed() bool {
	if r.replayed.Load() {
		return true
	}
	st := r.Stats()
	if st.State == "" || st.AppliedIndex < r.disk.Load() {
		return false
	}
	r.replayed.Store(true)
	return true
}

// Stats returns this member's state. It is zero unless raft is running.
func (r *Raft) Stats() Stats {
	r.mu.RLock()
	defer r.mu.RUnlock()
	if r.raft == nil {
		return Stats{}
	}
	_, leader := r.raft.LeaderWithID()
	return Stats{
		State:        r.raft.State().String(),
		LeaderID:     string(leader),
		Term:         r.raft.CurrentTerm(),
		LastIndex:    r.raft.LastIndex(),
		CommitIndex:  r.raft.CommitIndex(),
		AppliedIndex: r.raft.AppliedIndex(),
		Servers:      servers(r.raft),
	}
}
