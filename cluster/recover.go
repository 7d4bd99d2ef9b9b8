package cluster

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/wal"
)

// A manager that has permanently lost the other managers continues as the only manager, with all log entries
// on its disk, committed or not. It can no longer find out which entries the other managers had acknowledged.
// Recovery appends one log entry that makes this manager the only voter, and writes it in one transaction
// with a new raft term. A crash before that transaction leaves the old raft group, and a crash after it
// leaves the new group.
//
// The other managers may come back with a quorum of the old group, and must not override the new group. Each
// group therefore has an epoch, and managers reject raft messages from other epochs.

// recoverSoleVoter makes this server the only voter of a new epoch.
func (r *Raft) recoverSoleVoter(store *wal.Store, snapshots *snapshotStore) error {
	snapshot, err := snapshots.newest()
	if err != nil {
		return err
	}
	last, err := store.LastIndex()
	if err != nil {
		return err
	}
	if last = max(last, snapshot); last == 0 {
		return fmt.Errorf(
			"this manager has not received any cluster state yet, so it cannot recover the cluster: use another manager: %w",
			errdefs.ErrFailedPrecondition,
		)
	}
	term, err := store.GetUint64([]byte("CurrentTerm"))
	if err != nil {
		return err
	}
	epoch := NextEpoch(time.Now(), EpochOf(term), r.cfg.After)
	entry := &raft.Log{
		Index: last + 1, Term: epoch.term(), Type: raft.LogConfiguration,
		Data: raft.EncodeConfiguration(r.soleVoterConfig()), AppendedAt: time.Now(),
	}
	if err := store.AppendInTerm(entry); err != nil {
		return err
	}
	r.log.Warn("continuing as the only manager; the other managers were removed", zap.Uint64("index", entry.Index), zap.Uint64("epoch", uint64(epoch)))
	return nil
}

// soleVoterConfig returns a raft configuration that contains only this server.
func (r *Raft) soleVoterConfig() raft.Configuration {
	return raft.Configuration{Servers: []raft.Server{{ID: raft.ServerID(r.nodeID), Address: raft.ServerAddress(r.nodeID)}}}
}

// fence is a raft transport that rejects messages from a different epoch. It answers with a plain error,
// because raft's own response would reveal the current term to the sender.
type fence struct {
	raft.Transport
	raft.WithPreVote
	store     *wal.Store
	snapshots *snapshotStore
	rpcs      chan raft.RPC

	mu sync.Mutex
	// sent holds the last log index of each of the two most recently received snapshots. Two are needed
	// because raft may be installing one snapshot while the next is waiting.
	sent [2]uint64
}

func newFence(t raft.Transport, store *wal.Store, snapshots *snapshotStore) (*fence, error) {
	pre, ok := t.(raft.WithPreVote)
	if !ok {
		return nil, fmt.Errorf("raft transport %T does not support pre-votes: %w", t, errdefs.ErrInternal)
	}
	return &fence{Transport: t, WithPreVote: pre, store: store, snapshots: snapshots, rpcs: make(chan raft.RPC)}, nil
}

// run passes allowed messages to raft until stop closes.
func (f *fence) run(stop <-chan struct{}) {
	for {
		select {
		case <-stop:
			return
		case rpc := <-f.Transport.Consumer():
			if err := f.check(rpc); err != nil {
				rpc.Respond(nil, err)
				continue
			}
			switch c := rpc.Command.(type) {
			case *raft.InstallSnapshotRequest:
				needless, err := f.redundantSnapshot(c)
				if err != nil || needless {
					_, _ = io.Copy(io.Discard, rpc.Reader)
					rpc.Respond(&raft.InstallSnapshotResponse{Term: c.Term, Success: needless}, err)
					continue
				}
				f.mu.Lock()
				f.sent = [2]uint64{f.sent[1], c.LastLogIndex}
				f.mu.Unlock()
			case *raft.AppendEntriesRequest:
				rest, err := behindSnapshot(c, f.store, f.snapshots)
				if err != nil {
					rpc.Respond(nil, err)
					continue
				}
				rpc.Command = rest
			}
			select {
			case f.rpcs <- rpc:
			case <-stop:
				return
			}
		}
	}
}

// redundantSnapshot reports whether a received snapshot ends at an entry that the local log already contains.
// In that case the leader has missed a response, and can send the missing part as log entries. Installing the
// snapshot would move raft back to the older state. A snapshot from a new term is never treated as redundant,
// because it must reach raft.
func (f *fence) redundantSnapshot(c *raft.InstallSnapshotRequest) (bool, error) {
	term, err := f.store.GetUint64([]byte("CurrentTerm"))
	if err != nil || c.Term != term {
		return false, err
	}
	var last raft.Log
	err = raftLog{Store: f.store, snapshots: f.snapshots}.GetLog(c.LastLogIndex, &last)
	if errors.Is(err, raft.ErrLogNotFound) {
		return false, nil
	}
	return err == nil && last.Term == c.LastLogTerm, err
}

// receivedSnapshotAt reports whether a leader has recently sent a snapshot that ends at the given log index. A snapshot
// that raft takes locally may end at the same index.
func (f *fence) receivedSnapshotAt(index uint64) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Contains(f.sent[:], index)
}

// Consumer implements raft.Transport.
func (f *fence) Consumer() <-chan raft.RPC { return f.rpcs }

// SetHeartbeatHandler implements raft.Transport. Heartbeats bypass the message queue, so their epoch is checked here.
func (f *fence) SetHeartbeatHandler(handle func(raft.RPC)) {
	f.Transport.SetHeartbeatHandler(func(rpc raft.RPC) {
		if err := f.check(rpc); err != nil {
			rpc.Respond(nil, err)
			return
		}
		handle(rpc)
	})
}

// check rejects a raft message whose epoch differs from this server's epoch. A new server has no epoch yet
// and adopts the epoch of the first message, which comes from the raft group that added the server.
func (f *fence) check(rpc raft.RPC) error {
	var theirs uint64
	switch c := rpc.Command.(type) {
	case *raft.AppendEntriesRequest:
		theirs = c.Term
		for _, e := range c.Entries {
			// The sending manager compacted its raft log into a snapshot while it was reading this entry, so
			// the entry arrived without its content.
			if e.Type == inSnapshot {
				return fmt.Errorf("raft log entry %d was sent without its content", e.Index)
			}
		}
	case *raft.InstallSnapshotRequest:
		theirs = c.Term
	case *raft.RequestVoteRequest:
		theirs = c.Term
	case *raft.RequestPreVoteRequest:
		theirs = c.Term
	default:
		return nil // A leadership transfer message has no term to check, but the vote requests that follow it are checked.
	}
	ours, err := f.store.GetUint64([]byte("CurrentTerm"))
	if err != nil {
		return err
	}
	if ours != 0 && EpochOf(ours) != EpochOf(theirs) {
		return fmt.Errorf("the cluster was forced to continue without some of its managers: epoch %d does not match epoch %d; "+
			"a manager that was left behind has to leave and join again", EpochOf(theirs), EpochOf(ours))
	}
	return nil
}
