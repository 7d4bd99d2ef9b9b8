package cluster

import (
	"fmt"
	"io"
	"path/filepath"
	"time"

	"github.com/hashicorp/raft"

	"github.com/shoal-cluster/shoal/cluster/seal"
	"github.com/shoal-cluster/shoal/cluster/wal"
)

// restoredGap is added to the raft index of a restored state, to skip the indexes that the lost managers may
// have used after the backup was taken. Clients and nodes that remember such an index therefore see only
// higher indexes after the restore.
const restoredGap = 1 << 32

// Restore writes a backed-up state as the only content of a raft directory. The manager must then start with
// Recover, which begins a new epoch. index is the raft index of the state's last entry. saved is the time of
// the backup; the new epoch is later than that time, even if the system clock is earlier.
func Restore(dir string, key *seal.Key, index uint64, saved time.Time, state io.WriterTo) error {
	r := NewRaft(RaftConfig{Dir: dir, Key: key})
	snapshots := r.snapshotFiles()
	if err := snapshots.open(); err != nil {
		return err
	}
	term := NextEpoch(saved).term()
	index += restoredGap
	sink, err := snapshots.Create(raft.SnapshotVersionMax, index, term, r.soleVoterConfig(), index, nil)
	if err != nil {
		return err
	}
	if err := (fsmSnapshot{state}).Persist(sink); err != nil {
		return err
	}
	err = wal.Create(filepath.Join(dir, logFile), key, func(s *wal.Store) error {
		return s.SetUint64([]byte("CurrentTerm"), term)
	})
	if err != nil {
		return fmt.Errorf("restore the state: %w", err)
	}
	return nil
}
