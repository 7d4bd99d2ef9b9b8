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

	"github.com/shoal-cluster/shoal/cluster/wal"
)

// Run opens the raft state on disk and runs raft until ctx is canceled or the log can no longer be written.
// Only the second case returns an error: the data on disk is then in an unknown state, and the next start
// checks the log file.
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
		return h != nil && fenced.receivedSnapshotAt(index) && h.AppliedIndex() > index
	}
	notify, observed := make(chan bool), make(chan raft.Observation)
	stop := make(chan struct{})
	var beside sync.WaitGroup
	beside.Go(func() { r.receiveLeadershipChanges(notify, observed, stop) })
	beside.Go(func() { fenced.run(stop) })

	ending := make(chan struct{})
	pausing := pausingTransport{confirming{fenced, &r.confirmations}, &r.pauses, r.cfg.Links}
	h, machine, err := r.start(raftLog{store, snapshots, r.fail, ending}, pausing, notify)
	if err != nil {
		if restore := machine.lastRestoreError(); restore != nil {
			err = fmt.Errorf("%w: %w", err, restore)
		}
		err = errors.Join(fmt.Errorf("start raft: %w", err), closeTransport(transport))
	} else {
		r.observeLeader(h, observed)
		r.entries.Store(store)
		running.Store(h)
		r.disk.Store(h.LastIndex())
		r.setRunning(h, snapshots)
		r.leaderSeen.fire() // A leader may have been elected before the observer was registered.
		close(r.ready)
		beside.Go(func() { r.limitLog(h, &machine.applied, snapshots, stop) })
		beside.Go(func() { r.followLinks(h, stop) })
		beside.Go(func() { r.sendHeartbeats(h, stop) })
		if prober, ok := transport.(Prober); ok {
			beside.Go(func() { r.watchLeader(h, prober, fenced, stop) })
		}
		r.log.Info("raft is running", zap.Uint64("last index", h.LastIndex()), zap.Int("servers", len(servers(h))))
		select {
		case <-ctx.Done():
			r.stepDown(h)
		case err = <-r.fatal:
			r.log.Error("stopping raft because its log may be corrupt", zap.Error(err))
		}
		r.drain()
		stopped := h.Shutdown()
		close(ending)
		// Close the transport before waiting for the shutdown, so that calls to unresponsive peers fail
		// immediately instead of waiting for their timeouts.
		err = errors.Join(err, closeTransport(transport), stopped.Error())
	}

	// Stop the notification goroutine only after raft has shut down, because raft blocks until its
	// notifications are received. Close the log last, when nothing writes to it anymore.
	close(stop)
	beside.Wait()
	return errors.Join(err, store.Close())
}

// fail makes Run return the given error. Only the first error is used.
func (r *Raft) fail(err error) {
	r.failure.CompareAndSwap(nil, &err)
	select {
	case r.fatal <- err:
	default:
	}
}

// receiveLeadershipChanges receives raft's leadership notifications. Raft blocks until each notification is received, so this
// function must not do anything slow.
func (r *Raft) receiveLeadershipChanges(notify <-chan bool, observed <-chan raft.Observation, stop <-chan struct{}) {
	for {
		select {
		case leading := <-notify:
			if leading {
				r.log.Info("this node is the leader")
			} else {
				r.log.Info("this node is no longer the leader")
			}
			r.lead.set(leading)
		case o := <-observed:
			r.noteLeader(o.Data.(raft.LeaderObservation))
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
	// Set the timeouts one nanosecond too long, so that the configuration reload below decreases them. A
	// decrease makes raft check its election timer immediately.
	conf.HeartbeatTimeout++
	conf.ElectionTimeout++
	h, err := raft.NewRaft(conf, machine, resumingLog{log, &r.pauses}, log.Store, log.snapshots, transport)
	if err != nil {
		return nil, machine, err
	}
	if s := servers(h); len(s) == 1 && s[0].Voter && s[0].NodeID == r.nodeID {
		// If this node is the only voter, start the election immediately. Otherwise the node would wait for
		// the whole timeout without receiving anything, and then vote for itself.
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
	// The leader lease equals the followers' election timeout. With a shorter lease, a leader that briefly
	// got no CPU time would step down before another node is ready to start an election.
	c.LeaderLeaseTimeout = r.cfg.ElectionTimeout
	// Batch proposals, so that all proposals that arrive during one fsync share the next fsync.
	c.BatchApplyCh = true
	c.MaxAppendEntries = 128
	c.SnapshotInterval = r.cfg.SnapshotCheck
	c.SnapshotThreshold = r.cfg.SnapshotEntries
	c.TrailingLogs = r.cfg.TrailingEntries
	// Keep raft running on a member that was removed from the cluster. The code that owns this Raft decides
	// when to stop it.
	c.ShutdownOnRemove = false
	c.NoLegacyTelemetry = true
	return c
}

// openStore opens the raft log, or creates it if the configuration allows that. It also checks that the log
// and the snapshots are consistent.
func (r *Raft) openStore(snapshots *snapshotStore) (*wal.Store, error) {
	path := filepath.Join(r.cfg.Dir, logFile)
	if err := os.MkdirAll(r.cfg.Dir, 0o700); err != nil {
		return nil, fmt.Errorf("create raft directory: %w", err)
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
	store.OnCompactionError = func(err error) {
		r.log.Warn("cannot compact the raft log; the file keeps growing until a later attempt succeeds", zap.Error(err))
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
		return fmt.Errorf(
			"raft log %s is missing; move the data directory away and join again, or restore a backup (shoal backup restore): %w",
			path,
			errdefs.ErrDataLoss,
		)
	}
	var fill func(*wal.Store) error
	if r.cfg.Start == Bootstrap {
		fill = func(s *wal.Store) error {
			return raft.BootstrapCluster(r.raftConfig(), s, s, raft.NewDiscardSnapshotStore(), nil, r.soleVoterConfig())
		}
	}
	return wal.Create(path, r.cfg.Key, fill)
}

// reconcile ensures that there is no gap between the newest snapshot and the raft log. The raft library
// panics if there is a gap.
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
		return fmt.Errorf(
			"raft log %s begins at entry %d but the newest snapshot ends at entry %d: a snapshot is missing; move the data directory away and join again, or restore a backup (shoal backup restore): %w",
			path,
			first,
			snapshot,
			errdefs.ErrDataLoss,
		)
	}
	if last < snapshot {
		// The daemon crashed after it installed a snapshot from the leader, but before it deleted the log
		// entries that the snapshot replaces. Keeping these entries would leave a gap.
		return store.DeleteRange(first, last)
	}
	return nil
}

func (r *Raft) setRunning(h *raft.Raft, snapshots *snapshotStore) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.raft, r.snapshots = h, snapshots
}

// stepDown transfers leadership to another voter before this node stops, so that after a planned stop the
// cluster does not wait for an election timeout. If the transfer fails, the other managers elect a leader.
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

// drain rejects new raft calls and waits for the calls in progress, because raft never completes calls that
// are still queued when it shuts down.
func (r *Raft) drain() {
	r.setRunning(nil, nil)
	ctx, cancel := context.WithTimeout(context.Background(), drainTime)
	defer cancel()
	if r.pending.Acquire(ctx, maxPending) != nil {
		r.log.Warn("stopping raft while proposals are still pending")
		return
	}
	r.pending.Release(maxPending)
}
