package cluster

import (
	"errors"
	"sync/atomic"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/lib/poll"
)

// Raft decides when to take a snapshot by counting log entries. But large changes produce large entries:
// 10,000 entries can hold gigabytes, which a restart would have to apply one by one. Therefore a snapshot is
// also taken when the entries since the last snapshot hold more data than the cluster state. This keeps the
// cost of snapshots proportional to the amount of data written.

// minLogSize is the minimum amount of raft log data that triggers a size-based snapshot.
const minLogSize = 64 << 20

// logSize counts the bytes of the raft log entries that were applied since the last snapshot.
type logSize struct{ atomic.Int64 }

// limitLog takes a snapshot whenever the raft log has grown too large. It runs until stop is closed.
func (r *Raft) limitLog(h *raft.Raft, applied *logSize, snapshots *snapshotStore, stop <-chan struct{}) {
	for {
		select {
		case <-stop:
			return
		case <-poll.Next(r.cfg.SnapshotCheck):
		}
		size := applied.Load()
		if size < r.cfg.SnapshotSize || size < stateSize(snapshots) {
			continue
		}
		err := h.Snapshot().Error()
		if err != nil && !errors.Is(err, raft.ErrNothingNewToSnapshot) && !errors.Is(err, raft.ErrRaftShutdown) {
			r.log.Warn("cannot take a snapshot to compact the large raft log", zap.Int64("bytes", size), zap.Error(err))
		}
	}
}

// stateSize returns the size of the newest snapshot, 0 if there is none.
func stateSize(s *snapshotStore) int64 {
	all, err := s.List()
	if err != nil || len(all) == 0 {
		return 0 // If the snapshot is damaged, a size of 0 lets a new snapshot replace it.
	}
	return all[0].Size
}
