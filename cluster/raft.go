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

	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/link"
	"github.com/shoal-cluster/shoal/cluster/seal"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/cluster/wal"
)

const (
	// maxPending limits the total size in bytes of raft proposals that are waiting to be committed. Above
	// this limit, Apply blocks before it proposes anything.
	maxPending = 64 << 20

	// perEntry is the overhead in bytes that each raft proposal counts toward maxPending, in addition to its data.
	perEntry = 4 << 10

	// drainTime is how long raft waits for in-flight proposals when it stops. The proposals finish as soon as
	// the disk or the quorum responds, or when the leader's lease expires.
	drainTime = 3 * time.Second
)

// Start selects what a manager does at startup if it has no raft log.
type Start int

const (
	Restart   Start = iota // Restart fails without a raft log, because this node has been a manager before.
	Bootstrap              // create a cluster with this node as its only voter
	Join                   // Join starts with an empty log, which the leader then fills.
	Recover                // continue as the only voter, without the other managers: see recover.go
)

// RaftConfig configures a Raft. Zero durations and counts mean defaults.
type RaftConfig struct {
	Dir string // Dir contains raft.wal and snapshots/.
	// Key encrypts the raft log and the snapshots. The node ID of the key's owner is used as the raft server
	// ID and the raft address.
	Key   *seal.Key
	Start Start
	// After applies when raft starts in recovery mode (Recover): the new epoch (generation of the raft group)
	// is higher than this value.
	After     Epoch
	Machine   StateMachine
	Transport func() (raft.Transport, error) // Transport is called once by Run, which also closes the returned transport.
	// Links describes the network paths to other servers, so that timeouts can be extended for slow paths. If
	// it is nil, all servers are assumed to be in one LAN.
	Links  Links
	Logger *zap.Logger

	SnapshotEntries uint64 // SnapshotEntries is the number of log entries between snapshots. The default is 10000.
	// TrailingEntries is the number of log entries that are kept after a snapshot for slow followers. The
	// default is 500.
	TrailingEntries uint64
	RetainSnapshots int // RetainSnapshots is the number of snapshots to keep. The default is 2.
	// SnapshotSize is the amount of log data that must accumulate before the log's size triggers a snapshot.
	// The default is 64 MB; see logsize.go.
	SnapshotSize int64

	// ElectionTimeout is how long followers wait for the leader before they start an election. The default is
	// 300 ms in a LAN. The leader sends heartbeats every 50 ms, so at least five heartbeats in a row
	// must be lost to cause an election.
	ElectionTimeout time.Duration

	// SnapshotCheck is how often raft checks whether a snapshot is due. The default is 5 s.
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
	fatal   chan error // fatal receives the first failure of the log store.
	failure atomic.Pointer[error]
	ready   chan struct{}
	pending *semaphore.Weighted

	disk     atomic.Uint64 // disk is the last log index that was on disk when raft started.
	replayed atomic.Bool   // replayed is true once the state machine has applied the log up to the index in the disk field.

	leaving atomic.Int32 // leaving counts the leadership transfers in progress. Proposals are rejected during a transfer.

	leaderSeen signal // leaderSeen fires when raft starts or stops, and when the known leader changes.
	// leaderlessSince is when raft started or lost its last leader. It is nil while a leader is known.
	leaderlessSince atomic.Pointer[time.Time]

	entries atomic.Pointer[wal.Store] // entries is the log of the running raft instance.

	pauses replicationPauses

	confirmations confirmations
	barrierTerm   atomic.Uint64 // barrierTerm is the last raft term in which a barrier succeeded.

	configuring sync.Mutex // configuring serializes changes to the configuration of the running raft instance; see reconfigure.

	mu        sync.RWMutex
	raft      *raft.Raft // raft is nil unless raft is running.
	snapshots *snapshotStore
}

// NewRaft returns a member of the raft group. Run opens the member's files and starts raft.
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

// Ready returns a channel that is closed when the raft files are open and raft accepts calls. At that point
// the state machine contains the newest snapshot. Raft applies the later log entries once a leader reports
// how many of them are committed. Use NextLeader to wait for a leader.
func (r *Raft) Ready() <-chan struct{} { return r.ready }

// begin returns the running raft instance. The caller must have acquired part of the pending semaphore,
// because stopping raft waits until the whole semaphore is released.
func (r *Raft) begin() (*raft.Raft, error) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	if r.raft == nil {
		return nil, r.notRunning()
	}
	return r.raft, nil
}

// await runs a call to the raft library, which takes no context, and stops waiting when ctx is canceled. The
// call holds its share (weight) of the pending semaphore until it returns. The result interrupted reports
// whether ctx was canceled after the call had started.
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

// Apply proposes one raft log entry and returns after this node has applied it. In that case, a returned
// error comes from the state machine. Any other error is one of the following:
//   - store.ErrTooLarge, *NotLeaderError, an error of kind Unavailable, or the error of ctx: nothing was proposed.
//   - *UnknownOutcomeError: the entry was proposed, and it is unknown whether it was committed.
//
// The caller must not modify data afterwards, whatever the outcome.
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

// stateMachineError marks an error from the state machine, so that it is not mistaken for an error from raft.
type stateMachineError struct{ error }

func (r *Raft) proposalError(err error) error {
	switch {
	case errors.Is(err, raft.ErrNotLeader):
		return r.notLeader()
	case errors.Is(err, raft.ErrLeadershipTransferInProgress):
		return &NotLeaderError{} // the next leader is not known yet
	default:
		// Leadership was lost while the entry was in flight, raft shut down, or a write failed. In each case,
		// the entry may already be on disk.
		return &UnknownOutcomeError{Cause: err, LeaderChanged: errors.Is(err, raft.ErrLeadershipLost)}
	}
}

func (r *Raft) notLeader() error {
	id, self := r.Leader()
	if self { // This node has become the leader since it rejected the request.
		id = ""
	}
	return &NotLeaderError{LeaderID: id}
}

// queryError translates raft's errors for read-only calls. Unlike writes, these calls never have an unknown outcome.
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

// RunAsLeader runs fn whenever this node is the leader, until ctx is canceled. fn starts after a raft
// barrier, so it sees everything that earlier leaders committed, and its context is canceled when leadership
// is lost. If the node becomes leader again, even a moment later, fn starts only after the previous call has
// returned. If fn fails while this node is the leader, fn runs again after a pause and another barrier. If fn
// returns nil, it does not run again until the node next becomes leader.
func (r *Raft) RunAsLeader(ctx context.Context, fn func(context.Context) error) error {
	return r.lead.runAsLeader(ctx, r.barrierUntil, fn, func(err error) {
		r.log.Warn("leader's work interrupted; restarting it", zap.Error(err))
	})
}

// barrierUntil retries the raft barrier for as long as this node remains the leader. Raft rejects barriers
// during a leadership transfer, and the node remains the leader if the transfer fails.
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

// Leader returns the node ID of the known leader, or "" if no leader is known, and reports whether this node
// is the leader.
func (r *Raft) Leader() (nodeID string, self bool) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	if r.raft == nil {
		return "", false
	}
	_, id := r.raft.LeaderWithID()
	return string(id), string(id) == r.nodeID
}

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

// Snapshots configures when raft takes snapshots, and how many log entries and older snapshots it keeps.
type Snapshots struct {
	Entries  uint64 // log entries between snapshots, at least 1
	Trailing uint64 // Trailing is the number of log entries that are kept after a snapshot for slow followers.
	Retain   int    // snapshots kept, at least 1
}

// SetSnapshots changes the snapshot configuration while raft runs.
func (r *Raft) SetSnapshots(s Snapshots) error {
	if s.Entries == 0 || s.Retain < 1 {
		return fmt.Errorf("raft needs at least one log entry between snapshots, and must keep at least one snapshot: %w", errdefs.ErrInvalidArgument)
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

// Stats describes the state of a raft member, for operators and metrics.
type Stats struct {
	State        string // Follower, Candidate, Leader, Shutdown
	LeaderID     string
	Term         uint64
	LastIndex    uint64
	CommitIndex  uint64
	AppliedIndex uint64
	Servers      []Server
}

// Replayed reports whether the state machine has applied all log entries that were on disk when this raft
// member started. Until a leader reports how much of the log is committed, the state machine contains only
// the last snapshot, which may be much older.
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
