package cluster

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"

	"github.com/containerd/errdefs"
	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"shoal/cluster/wal"
)

// Run opens the state on disk and runs raft until ctx ends, which is not an error,
// or until the log can no longer be written, which is: the content of the disk is
// then uncertain, and the next start checks the file.
func (r *Raft) Run(ctx context.Context) error {
	snapshots := r.snapshotFiles()
	store, err := r.openStore(snapshots)
	if err != nil {
		return err
	}
	if r.cfg.Start == Recover {
		if err := r.recoverSoleVoter(store, snapshots); err != nil {
			return errors.Join(err, store.Close())
		}
	}
	transport, err := r.cfg.Transport()
	if err != nil {
		return errors.Join(fmt.Errorf("open raft transport: %w", err), store.Close())
	}
	fenced, err := newFence(transport, store, snapshots)
	if err != nil {
		return errors.Join(err, closeTransport(transport), store.Close())
	}

	var running atomic.Pointer[raft.Raft]
	snapshots.past = func(index uint64) bool {
		h := running.Load()
		return h != nil && fenced.sends(index) && h.AppliedIndex() > index
	}
	notify, observed := make(chan bool), make(chan raft.Observation)
	stop := make(chan struct{})
	var beside sync.WaitGroup
	beside.Go(func() { r.follow(notify, observed, stop) })
	beside.Go(func() { fenced.run(stop) })

	ending := make(chan struct{})
	h, machine, err := r.start(raftLog{store, snapshots, r.fail, ending}, confirming{fenced, &r.confirmations}, notify)
	if err != nil {
		if restore := machine.lastRestoreError(); restore != nil {
			err = fmt.Errorf("%w: %w", err, restore)
		}
		err = errors.Join(fmt.Errorf("start raft: %w", err), closeTransport(transport))
	} else {
		h.RegisterObserver(raft.NewObserver(observed, true, func(o *raft.Observation) bool {
			_, ok := o.Data.(raft.LeaderObservation)
			return ok
		}))
		running.Store(h)
		r.disk.Store(h.LastIndex())
		r.setRunning(h, snapshots)
		r.leaderSeen.fire() // a leader may have been elected before there was an observer
		close(r.ready)
		beside.Go(func() { r.limitLog(h, &machine.applied, snapshots, stop) })
		beside.Go(func() { r.followLinks(h, stop) })
		if prober, ok := transport.(Prober); ok {
			beside.Go(func() { r.watchLeader(h, prober, fenced, stop) })
		}
		r.log.Info("raft is running", zap.Uint64("last index", h.LastIndex()), zap.Int("servers", len(servers(h))))
		select {
		case <-ctx.Done():
			r.stepDown(h)
		case err = <-r.fatal:
			r.log.Error("stopping raft: its log cannot be trusted", zap.Error(err))
		}
		r.drain()
		stopped := h.Shutdown()
		close(ending)
		// Close the transport before waiting, so that calls to unresponsive peers
		// end with their connections and not with their timeouts.
		err = errors.Join(err, closeTransport(transport), stopped.Error())
	}

	// Stop following only after raft has ended, because raft blocks until its
	// notifications are received. Close the log last, when nothing writes to it any
	// more.
	close(stop)
	beside.Wait()
	return errors.Join(err, store.Close())
}

// fail makes Run return this error. Only the first one counts.
func (r *Raft) fail(err error) {
	r.failure.CompareAndSwap(nil, &err)
	select {
	case r.fatal <- err:
	default:
	}
}

// follow receives raft's leadership notifications. Raft blocks until each is
// received, so follow must not do anything slow.
func (r *Raft) follow(notify <-chan bool, observed <-chan raft.Observation, stop <-chan struct{}) {
	for {
		select {
		case leading := <-notify:
			if leading {
				r.log.Info("this node is the leader")
			} else {
				r.log.Info("this node is no longer the leader")
			}
			r.lead.set(leading)
		case <-observed:
			r.leaderSeen.fire()
		case <-stop:
			r.lead.set(false)
			r.leaderSeen.fire()
			return
		}
	}
}

// logFile is the raft log's name in RaftConfig.Dir.
const logFile = "raft.wal"

func (r *Raft) snapshotFiles() *snapshotStore {
	return &snapshotStore{
		dir:    filepath.Join(r.cfg.Dir, "snapshots"),
		key:    r.cfg.Key,
		retain: r.cfg.RetainSnapshots,
	}
}

func closeTransport(t raft.Transport) error {
	if c, ok := t.(raft.WithClose); ok {
		return c.Close()
	}
	return nil
}

// start starts raft on stores that have been checked.
func (r *Raft) start(log raftLog, transport raft.Transport, notify chan<- bool) (*raft.Raft, *fsm, error) {
	machine := &fsm{machine: r.cfg.Machine, fatal: r.fail}
	conf := r.raftConfig()
	conf.NotifyCh = notify
	// One nanosecond too long, so that the reload below is a decrease: that makes
	// raft check its election timer at once.
	conf.HeartbeatTimeout++
	conf.ElectionTimeout++
	h, err := raft.NewRaft(conf, machine, log, log.Store, log.snapshots, transport)
	if err != nil {
		return nil, machine, err
	}
	if s := servers(h); len(s) == 1 && s[0].Voter && s[0].NodeID == r.nodeID {
		// The only voter need not wait: it would receive nothing for the whole
		// timeout, and then vote for itself.
		c := h.ReloadableConfig()
		c.HeartbeatTimeout, c.ElectionTimeout = r.cfg.ElectionTimeout, r.cfg.ElectionTimeout
		err = h.ReloadConfig(c)
	}
	if err != nil {
		return nil, machine, errors.Join(err, h.Shutdown().Error())
	}
	return h, machine, nil
}

func (r *Raft) raftConfig() *raft.Config {
	c := raft.DefaultConfig()
	c.LocalID = raft.ServerID(r.nodeID)
	c.Logger = newRaftLogger(r.log)
	c.HeartbeatTimeout = r.cfg.ElectionTimeout
	c.ElectionTimeout = r.cfg.ElectionTimeout
	// The same as the followers' timeout: a shorter lease would depose a leader
	// that got no CPU for a moment, before another node is ready to stand for
	// election.
	c.LeaderLeaseTimeout = r.cfg.ElectionTimeout
	// Proposals that arrive during an fsync share the next one.
	c.BatchApplyCh = true
	c.MaxAppendEntries = 128
	c.SnapshotInterval = r.cfg.SnapshotCheck
	c.SnapshotThreshold = r.cfg.SnapshotEntries
	c.TrailingLogs = r.cfg.TrailingEntries
	// A removed member learns of its removal here; its owner decides when it stops.
	c.ShutdownOnRemove = false
	c.NoLegacyTelemetry = true
	return c
}

// openStore opens the log, or creates it if the configuration allows that, and
// checks that log and snapshots belong together.
func (r *Raft) openStore(snapshots *snapshotStore) (*wal.Store, error) {
	path := filepath.Join(r.cfg.Dir, logFile)
	if err := os.MkdirAll(r.cfg.Dir, 0o700); err != nil {
		return nil, fmt.Errorf("make raft directory: %w", err)
	}
	if err := snapshots.open(); err != nil {
		return nil, err
	}
	if err := migrateLog(r.cfg.Dir, r.cfg.Key); err != nil {
		return nil, err
	}
	if _, err := os.Lstat(path); errors.Is(err, fs.ErrNotExist) {
		if err := r.createLog(path, snapshots); err != nil {
			return nil, err
		}
	}
	store, err := wal.Open(path, r.cfg.Key, r.fail)
	if err != nil {
		return nil, err
	}
	if err := r.reconcile(store, snapshots, path); err != nil {
		return nil, errors.Join(err, store.Close())
	}
	return store, nil
}

func (r *Raft) createLog(path string, snapshots *snapshotStore) error {
	ids, err := snapshots.ids()
	if err != nil {
		return err
	}
	if r.cfg.Start == Restart || r.cfg.Start == Recover || len(ids) > 0 {
		return fmt.Errorf("raft log %s is missing; move the data directory away and join again, or restore a backup (shoal backup restore): %w", path, errdefs.ErrDataLoss)
	}
	var fill func(*wal.Store) error
	if r.cfg.Start == Bootstrap {
		fill = func(s *wal.Store) error {
			return raft.BootstrapCluster(r.raftConfig(), s, s, raft.NewDiscardSnapshotStore(), nil, r.soleVoterConfig())
		}
	}
	return wal.Create(path, r.cfg.Key, fill)
}

// reconcile ensures that snapshot and log form one history. Raft assumes that, and
// panics at a gap.
func (r *Raft) reconcile(store *wal.Store, snapshots *snapshotStore, path string) error {
	snapshot, err := snapshots.newest()
	if err != nil {
		return err
	}
	first, _ := store.FirstIndex()
	last, _ := store.LastIndex()
	if last == 0 {
		return nil
	}
	if first > snapshot+1 {
		return fmt.Errorf("raft log %s begins at entry %d but the newest snapshot ends at entry %d: a snapshot is missing; move the data directory away and join again, or restore a backup (shoal backup restore): %w",
			path, first, snapshot, errdefs.ErrDataLoss)
	}
	if last < snapshot {
		// The daemon died after it had installed a leader's snapshot, and before it
		// dropped the log that this replaces. Keeping that log would leave a gap.
		return store.DeleteRange(first, last)
	}
	return nil
}

func (r *Raft) setRunning(h *raft.Raft, snapshots *snapshotStore) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.raft, r.snapshots = h, snapshots
}

// stepDown transfers leadership to another voter before this one stops, so that a
// planned stop costs no election timeout. If that fails, the others elect a leader.
func (r *Raft) stepDown(h *raft.Raft) {
	if h.State() != raft.Leader {
		return
	}
	for _, s := range servers(h) {
		if s.Voter && s.NodeID != r.nodeID {
			if err := r.transfer(h, ""); err != nil {
				r.log.Info("could not transfer leadership", zap.Error(err))
			}
			return
		}
	}
}

// drain refuses new calls and waits for those in flight: at shutdown raft never
// answers calls that are still in its queues.
func (r *Raft) drain() {
	r.setRunning(nil, nil)
	ctx, cancel := context.WithTimeout(context.Background(), drainTime)
	defer cancel()
	if r.pending.Acquire(ctx, maxPending) != nil {
		r.log.Warn("stopping with unanswered proposals")
		return
	}
	r.pending.Release(maxPending)
}
