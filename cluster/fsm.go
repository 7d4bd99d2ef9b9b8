package cluster

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/hashicorp/raft"
)

// StateMachine is the state that raft replicates. Package cluster/store implements it.
type StateMachine interface {
	// Apply applies one committed raft log entry. It must be deterministic, so it must not use the clock,
	// randomness or I/O. An error is returned only to the caller that proposed the entry, on the proposing
	// node, and the entry stays committed. An error with an Unreadable method means that this version cannot
	// decode the entry. The node then stops, because it must not skip an entry.
	Apply(index uint64, data []byte) error

	// Snapshot captures the current state and returns immediately. The WriteTo method of the result runs
	// later, concurrently with Apply.
	Snapshot() (io.WriterTo, error)

	Restore(r io.Reader) error
}

// fsm adapts a StateMachine to the raft.FSM interface.
//
// It deliberately does not implement raft.BatchingFSM. The expensive step is the fsync, which raft already
// shares among all waiting proposals. Batching here would only make the first proposal of a batch wait for
// the last.
type fsm struct {
	machine StateMachine
	fatal   func(error) // called when an entry cannot be decoded
	applied logSize

	mu         sync.Mutex
	restoreErr error // the error of the last Restore call, saved because raft only logs it
	unreadable error // the error for the first raft log entry that could not be decoded
}

func (f *fsm) Apply(entry *raft.Log) any {
	f.applied.Add(int64(len(entry.Data)))
	err := f.machine.Apply(entry.Index, entry.Data)
	if err == nil {
		return nil
	}
	var u interface{ Unreadable() }
	if errors.As(err, &u) {
		err = fmt.Errorf("entry %d of the raft log: %w", entry.Index, err)
		f.mu.Lock()
		f.unreadable = err
		f.mu.Unlock()
		f.fatal(err)
	}
	return err
}

func (f *fsm) Snapshot() (raft.FSMSnapshot, error) {
	f.mu.Lock()
	missing := f.unreadable
	f.mu.Unlock()
	if missing != nil {
		return nil, missing // A snapshot would be missing the log entry that could not be decoded.
	}
	w, err := f.machine.Snapshot()
	if err != nil {
		return nil, err
	}
	f.applied.Store(0)
	return fsmSnapshot{w}, nil
}

func (f *fsm) Restore(r io.ReadCloser) error {
	err := f.machine.Restore(r)
	f.applied.Store(0)
	f.mu.Lock()
	f.restoreErr = err
	f.mu.Unlock()
	return err // raft closes r
}

func (f *fsm) lastRestoreError() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.restoreErr
}

type fsmSnapshot struct{ io.WriterTo }

func (s fsmSnapshot) Persist(sink raft.SnapshotSink) error {
	buffered := bufio.NewWriterSize(sink, 1<<16)
	_, err := s.WriteTo(buffered)
	if err == nil {
		err = buffered.Flush()
	}
	if err != nil {
		return errors.Join(fmt.Errorf("write snapshot: %w", err), sink.Cancel())
	}
	return sink.Close()
}

func (fsmSnapshot) Release() {}
