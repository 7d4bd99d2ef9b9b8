package cluster

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"github.com/hashicorp/raft"

	"github.com/shoal-cluster/shoal/cluster/wal"
)

// raftLog is the log store as the raft library sees it. It works around two bugs in the library.
//
// First, after raft has installed a snapshot, it drops the whole log without checking for entries that follow
// the snapshot, but still assumes that its last entry is unchanged. Such entries can exist: they arrived and
// were acknowledged while the snapshot was in transit. They must be kept, because they may count as
// committed, and raft panics if it cannot find them.
//
// Second, raft does not find the last entry of a snapshot if other entries follow it (hashicorp/raft#205).
// Raft checks the entries from a leader against the preceding entry, which it looks for at the end of its log
// and in the log store, but not in the snapshot. Suppose that the log begins right after the snapshot, and a
// leader sends the first entries again because a response was lost, or sends different entries in their
// place. Raft then rejects these entries forever, and the leader falls back to its snapshot, which does not
// help. raftLog therefore presents such a log as beginning with the snapshot's last entry. Requests that
// start further back are trimmed to the entries after that entry; see behindSnapshot.
type raftLog struct {
	*wal.Store
	snapshots *snapshotStore
	fail      func(error)
	ending    <-chan struct{} // ending is closed when raft has been told to stop.
}

// inSnapshot is the entry type of a snapshot's last entry when raftLog presents that entry as the first entry
// of the log. The entry has only an index and a term, for comparison, and must never be sent to another
// manager; see fence.check.
const inSnapshot raft.LogType = 0xff

// GetLog also finds the snapshot's last entry if the log begins right after it.
func (l raftLog) GetLog(index uint64, e *raft.Log) error {
	err := l.Store.GetLog(index, e)
	if !errors.Is(err, raft.ErrLogNotFound) {
		return err
	}
	before, ferr := l.before()
	if ferr != nil {
		return ferr
	}
	if before.Index != index || index == 0 {
		return err
	}
	*e = before
	return nil
}

// FirstIndex returns the first index that GetLog finds.
func (l raftLog) FirstIndex() (uint64, error) {
	before, err := l.before()
	if err != nil || before.Index > 0 {
		return before.Index, err
	}
	return l.Store.FirstIndex()
}

// before returns the last entry of the newest snapshot if the log begins right after that entry. Otherwise it
// returns an empty entry.
func (l raftLog) before() (raft.Log, error) {
	first, err := l.Store.FirstIndex()
	if err != nil || first == 0 {
		return raft.Log{}, err
	}
	found, err := l.snapshots.List()
	if err != nil || len(found) == 0 || found[0].Index+1 != first {
		return raft.Log{}, err
	}
	return raft.Log{Index: found[0].Index, Term: found[0].Term, Type: inSnapshot}, nil
}

// behindSnapshot trims a leader's AppendEntries request to the entries after the local snapshot, if the local
// log does not reach back to the entry that precedes the request. This is safe because the snapshot's last
// entry was committed, so all leaders agree on it.
func behindSnapshot(c *raft.AppendEntriesRequest, log *wal.Store, snapshots *snapshotStore) (*raft.AppendEntriesRequest, error) {
	if isHeartbeat(c) {
		return c, nil
	}
	first, err := log.FirstIndex()
	if err != nil || first > 0 && first <= c.PrevLogEntry+1 {
		return c, err
	}
	found, err := snapshots.List()
	if err != nil || len(found) == 0 || found[0].Index <= c.PrevLogEntry {
		return c, err
	}
	rest := *c
	rest.PrevLogEntry, rest.PrevLogTerm = found[0].Index, found[0].Term
	rest.Entries = slices.DeleteFunc(slices.Clone(c.Entries), func(e *raft.Log) bool { return e.Index <= rest.PrevLogEntry })
	// Limit the commit index, because later entries in the local log may differ from the leader's. With the
	// leader's full commit index, raft would treat those entries as committed.
	rest.LeaderCommitIndex = min(c.LeaderCommitIndex, rest.PrevLogEntry+uint64(len(rest.Entries)))
	return &rest, nil
}

// forceRestartTimeout is the maximum time for which forceRestart blocks raft at a point where raft must not
// continue. The limit is needed because the code that stops raft may itself be waiting for a response from
// raft.
const forceRestartTimeout = 5 * time.Second

// DeleteRange deletes log entries, but keeps the entries after the newest snapshot if they belong to the same
// history, which is the case if the log contains the snapshot's last entry. That last entry is kept as well,
// because later entries are compared with it.
func (l raftLog) DeleteRange(low, high uint64) error {
	found, err := l.snapshots.List()
	if err != nil {
		return err
	}
	if len(found) == 0 || found[0].Index < low || found[0].Index >= high {
		return l.Store.DeleteRange(low, high) // This is either log compaction or a leader replacing the end of the log.
	}
	snapshot := found[0]
	var last raft.Log
	if err := l.GetLog(snapshot.Index, &last); err != nil {
		return err
	}
	if last.Term != snapshot.Term {
		// The log's entries belong to a different history than the snapshot. Only a restart makes raft forget
		// where its log ended.
		if err := l.Store.DeleteRange(low, high); err != nil {
			return err
		}
		l.forceRestart(fmt.Errorf("a snapshot has invalidated the end of the raft log, entries %d to %d", snapshot.Index+1, high))
		return nil
	}
	if err := l.Store.DeleteRange(low, snapshot.Index-1); err != nil {
		return err
	}
	// Raft has just taken its membership from the snapshot, and it reads later membership changes from the
	// log only at startup.
	for i := snapshot.Index + 1; i <= high; i++ {
		var e raft.Log
		if err := l.GetLog(i, &e); err != nil {
			return err
		}
		if e.Type == raft.LogConfiguration {
			l.forceRestart(fmt.Errorf("raft log entry %d, which follows a snapshot that arrived late, changes the set of managers", i))
			return nil
		}
	}
	return nil
}

// forceRestart stops raft, and blocks the calling raft goroutine until the stop takes effect. Otherwise raft
// would panic when it looks for deleted entries, or would use an outdated configuration.
func (l raftLog) forceRestart(why error) {
	l.fail(fmt.Errorf("%w: restart the daemon to continue: %w", why, errdefs.ErrAborted))
	select {
	case <-l.ending:
	case <-time.After(forceRestartTimeout):
	}
}
