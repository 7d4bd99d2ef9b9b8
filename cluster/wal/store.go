// Package wal stores raft's log and the few values of raft's stable store in one append-only file, which
// belongs to one node of one cluster. All data is encrypted with the node's data key.
//
// Each write needs one sync. Open reads the whole file, and rejects the file if any part of it is invalid.
package wal

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"sync"

	"github.com/containerd/errdefs"
	"github.com/hashicorp/raft"

	"github.com/shoal-cluster/shoal/cluster/lib/atomicfile"
	"github.com/shoal-cluster/shoal/cluster/seal"
)

// DamagedError means that a raft log file is corrupted. Its message tells the user how to recover.
type DamagedError struct {
	Path   string
	Reason error
}

func (e *DamagedError) Error() string {
	return fmt.Sprintf("raft log %s is damaged (%v); move the data directory away and join again, or restore a backup (shoal backup restore)", e.Path, e.Reason)
}

func (e *DamagedError) Unwrap() []error { return []error{e.Reason, errdefs.ErrDataLoss} }

// Store is raft's log store and stable store. A write that returns without an error is on disk. After a
// failed write, the content of the disk is unknown, so the store stops working: every later call returns that
// first error, and the next Open verifies the file. Only the entries that were stored before can still be read,
// because raft panics if it cannot read one of them.
type Store struct {
	// OnCompactionError, if set, is called when the file could not be rewritten to free disk space. The store keeps
	// working with the old file. Set it before the first write. It must not call the store.
	OnCompactionError func(error)

	path   string
	key    *seal.Key
	onFail func(error)

	// writing is held until the written data is on disk. It is needed because raft compacts the log on one
	// goroutine while it appends on another.
	writing sync.Mutex
	record  []byte // record is the buffer for the next record to write.
	// filling is true while a new file is being populated. The file is not in use yet, and is synced only
	// once, at the end.
	filling bool

	mu      sync.RWMutex
	file    *file
	content content
	recent  recent
	failed  error
	// stillReadable is true if failed is the error of a write that has left the earlier entries as they were.
	stillReadable bool
}

var (
	_ raft.LogStore          = (*Store)(nil)
	_ raft.StableStore       = (*Store)(nil)
	_ raft.MonotonicLogStore = (*Store)(nil)
)

// termKey is the key of the current term in raft's stable store. It is the only value for which a failed
// write makes raft panic.
const termKey = "CurrentTerm"

// maxRecord is the record size at which the remaining entries of a write continue in a new record.
const maxRecord = 64 << 10

// Create creates the log file of the node that owns this data key. If fill is not nil, it writes the file's
// initial content. The file gets its final name only when everything is on disk. An existing log is therefore
// always complete, and an empty or missing log indicates a fault and never a new node.
func Create(path string, key *seal.Key, fill func(*Store) error) error {
	if _, err := os.Lstat(path); err == nil {
		return fmt.Errorf("create raft log %s: %w", path, errdefs.ErrAlreadyExists)
	}
	f, _, err := replace(path, key, fill)
	if err == nil {
		err = f.Close()
	}
	if err != nil {
		return fmt.Errorf("create raft log %s: %w", path, err)
	}
	return nil
}

// replace writes a new log file at path, replacing any existing file.
func replace(path string, key *seal.Key, fill func(*Store) error) (*file, content, error) {
	name := path + ".new"
	f, err := createFile(name, key)
	if err != nil {
		return nil, content{}, err
	}
	s := &Store{path: name, key: key, file: f, filling: true}
	if fill != nil {
		err = fill(s)
	}
	if err == nil {
		err = s.failed // Check the stored failure, because SetUint64 does not report every write error.
	}
	if err == nil {
		err = f.mark()
	}
	if err == nil {
		err = f.Sync()
	}
	if err == nil {
		err = os.Rename(name, path)
	}
	if err != nil {
		return nil, content{}, errors.Join(err, f.Close(), os.Remove(name))
	}
	if err := atomicfile.SyncDir(filepath.Dir(path)); err != nil {
		return nil, content{}, errors.Join(&renamedError{err}, f.Close())
	}
	return f, s.content, nil
}

// renamedError means that the new file was renamed into place, but the rename may not survive a crash.
type renamedError struct{ error }

// Open opens the log of the node that owns this data key, and verifies the whole file. onFail is called once
// if a later write fails.
func Open(path string, key *seal.Key, onFail func(error)) (*Store, error) {
	f, c, err := openFile(path, key)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("raft log %s does not exist: %w", path, errdefs.ErrNotFound)
	}
	if err != nil {
		return nil, err
	}
	return &Store{path: path, key: key, onFail: onFail, file: f, content: *c}, nil
}

// IsMonotonic tells raft that this log never has gaps, so that raft drops the old
// entries when it installs a snapshot instead of leaving a hole.
func (s *Store) IsMonotonic() bool { return true }

func (s *Store) entries() indexes {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.content.entries
}

func (s *Store) FirstIndex() (uint64, error) { return s.entries().first, nil }

func (s *Store) LastIndex() (uint64, error) { return s.entries().last, nil }

// GetLog returns one entry. Open has verified the file, but a disk can also corrupt
// data while the process runs, so each read is verified again.
func (s *Store) GetLog(index uint64, e *raft.Log) error {
	err := s.get(index, e)
	var damaged *DamagedError
	if errors.As(err, &damaged) {
		return s.fail(err)
	}
	return err
}

func (s *Store) get(index uint64, e *raft.Log) error {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.failed != nil && !s.stillReadable {
		return s.failed
	}
	if !s.content.entries.has(index) {
		return raft.ErrLogNotFound
	}
	if s.recent.get(index, e) {
		return nil
	}
	found, err := s.recent.read(s.file, s.content.frames[s.content.find(index)])
	if err != nil {
		return &DamagedError{Path: s.path, Reason: err}
	}
	for i := range found {
		if found[i].Index == index {
			*e = found[i]
			return nil
		}
	}
	return &DamagedError{Path: s.path, Reason: fmt.Errorf("entry %d: missing", index)}
}

func (s *Store) StoreLog(e *raft.Log) error { return s.StoreLogs([]*raft.Log{e}) }

// StoreLogs appends entries with one sync.
func (s *Store) StoreLogs(entries []*raft.Log) error {
	if len(entries) == 0 {
		return nil
	}
	s.writing.Lock()
	defer s.writing.Unlock()
	next := s.entries()
	for _, e := range entries {
		if err := s.follows(next, e); err != nil {
			return err
		}
		next.last = e.Index
	}
	type part struct {
		first, last uint64
		in          frame
	}
	var parts []part
	s.record = s.record[:0]
	first := entries[0].Index
	for i, e := range entries {
		s.record = appendEntry(s.record, e)
		if i == len(entries)-1 || len(s.record) >= maxRecord {
			parts = append(parts, part{first, e.Index, s.file.add(s.record)})
			s.record, first = s.record[:0], e.Index+1
		}
	}
	return s.write(func(c *content) {
		for _, p := range parts {
			c.append(p.first, p.last, p.in)
		}
		s.recent.add(entries)
	})
}

func (s *Store) follows(have indexes, e *raft.Log) error {
	if have.follows(e.Index) {
		return nil
	}
	return s.fail(fmt.Errorf("append to raft log %s: entry %d does not follow entry %d: %w", s.path, e.Index, have.last, errdefs.ErrInternal))
}

// DeleteRange removes entries at one end of the log: the oldest after a snapshot,
// or the newest when a leader replaces them.
func (s *Store) DeleteRange(low, high uint64) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	have := s.entries()
	low, high = max(low, have.first), min(high, have.last)
	if have.last == 0 || low > high {
		return nil
	}
	next := have
	switch {
	case low == have.first && high == have.last:
		next = indexes{}
	case low == have.first:
		next.first = high + 1
	case high == have.last:
		next.last = low - 1
	default:
		return s.fail(fmt.Errorf("raft log %s: removing entries %d to %d would leave a hole: %w", s.path, low, high, errdefs.ErrInternal))
	}
	s.file.add(appendRange(nil, next))
	err := s.write(func(c *content) {
		c.keep(next)
		s.recent.keep(next)
	})
	if err != nil {
		return err
	}
	return s.compact()
}

// compact rewrites the remaining entries into a new file if most of the old file consists of deleted entries.
// If the new file cannot be written, the old file stays in use until the next attempt.
func (s *Store) compact() error {
	if s.file.end < 2*s.content.used()+step {
		return nil
	}
	f, c, err := replace(s.path, s.key, func(to *Store) error { return s.copyTo(to) })
	var (
		renamed *renamedError
		damaged *DamagedError
	)
	if errors.As(err, &renamed) || errors.As(err, &damaged) {
		return s.fail(fmt.Errorf("write raft log %s: %w", s.path, err))
	}
	if err != nil {
		// Do not return the compaction error to raft, because the entries have been removed successfully.
		// After an error, a follower would reject the leader's new entries.
		if s.OnCompactionError != nil {
			s.OnCompactionError(fmt.Errorf("compact raft log %s: %w", s.path, err))
		}
		return nil
	}
	s.mu.Lock()
	old := s.file
	s.file, s.content = f, c
	s.recent.forgetRead()
	s.mu.Unlock()
	return old.Close()
}

func (s *Store) copyTo(to *Store) error {
	if err := to.setStable(s.content.stable); err != nil {
		return err
	}
	have := s.content.entries
	if have.last == 0 {
		return nil
	}
	var (
		batch []*raft.Log
		size  int
	)
	for i := have.first; i <= have.last; i++ {
		e := new(raft.Log)
		if err := s.get(i, e); err != nil {
			return err
		}
		batch, size = append(batch, e), size+len(e.Data)
		if i == have.last || size >= maxRecord {
			if err := to.StoreLogs(batch); err != nil {
				return err
			}
			batch, size = nil, 0
		}
	}
	return nil
}

// Set stores one value in raft's stable store.
func (s *Store) Set(key, value []byte) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	return s.setStable(s.with(string(key), value))
}

// with returns a copy of the stable store's values in which one value is changed.
func (s *Store) with(key string, value []byte) map[string][]byte {
	next := map[string][]byte{key: bytes.Clone(value)}
	s.mu.RLock()
	defer s.mu.RUnlock()
	for k, v := range s.content.stable {
		if k != key {
			next[k] = v
		}
	}
	return next
}

// setStable writes all values of the stable store in one record. If each value had its own record, one record
// could get lost, and raft would believe that it had not voted.
func (s *Store) setStable(values map[string][]byte) error {
	record, err := appendStable(nil, values)
	if err != nil {
		return err
	}
	s.file.add(record)
	return s.write(func(c *content) { c.stable = maps.Clone(values) })
}

// AppendInTerm atomically appends one entry and sets the current term to the entry's term. The entry must
// directly follow the last entry. If the log is empty, the entry may have any index.
func (s *Store) AppendInTerm(e *raft.Log) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	if err := s.follows(s.entries(), e); err != nil {
		return err
	}
	values := s.with(termKey, binary.BigEndian.AppendUint64(nil, e.Term))
	record, err := appendStable(nil, values)
	if err != nil {
		return err
	}
	in := s.file.add(appendEntry(record, e))
	return s.write(func(c *content) {
		c.stable = values
		c.append(e.Index, e.Index, in)
		s.recent.add([]*raft.Log{e})
	})
}

// Get returns a value from raft's stable store. The value is empty if it was never set.
func (s *Store) Get(key []byte) ([]byte, error) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return append([]byte(nil), s.content.stable[string(key)]...), s.failed
}

// SetUint64 stores one number in raft's stable store.
//
// Raft panics if it cannot save a new term, so SetUint64 reports success for the term even if the store has
// failed. This is safe because a failed store accepts no more votes or entries, so the node can neither vote
// nor acknowledge anything in that term, and onFail has already told the store's owner to stop the node.
func (s *Store) SetUint64(key []byte, value uint64) error {
	err := s.Set(key, binary.BigEndian.AppendUint64(nil, value))
	if err != nil && string(key) == termKey {
		return nil
	}
	return err
}

// GetUint64 returns a number from raft's stable store, or 0 if it was never set.
func (s *Store) GetUint64(key []byte) (uint64, error) {
	v, err := s.Get(key)
	if err != nil || len(v) == 0 {
		return 0, err
	}
	if len(v) != 8 {
		return 0, &DamagedError{Path: s.path, Reason: fmt.Errorf("the stored value %s has the wrong length", key)}
	}
	return binary.BigEndian.Uint64(v), nil
}

// write flushes the buffered records to disk, and then updates the in-memory content. The caller holds
// s.writing. After any failure, the store stops working.
func (s *Store) write(change func(*content)) error {
	s.mu.RLock()
	failed := s.failed
	s.mu.RUnlock()
	if failed != nil {
		s.file.out = nil
		return failed
	}
	err := s.file.flush()
	if err == nil && !s.filling {
		err = s.file.sync()
	}
	if err != nil {
		s.mu.Lock()
		s.stillReadable = s.failed == nil
		s.mu.Unlock()
		return s.fail(fmt.Errorf("write raft log %s: %w", s.path, err))
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	change(&s.content)
	return nil
}

// fail records the first failure, calls onFail, and returns that failure.
func (s *Store) fail(err error) error {
	s.mu.Lock()
	first := s.failed == nil
	if first {
		s.failed = err
	}
	err = s.failed
	s.mu.Unlock()
	if first && s.onFail != nil {
		s.onFail(err)
	}
	return err
}

// Close closes the log file. The caller must make sure that no other call is in progress.
func (s *Store) Close() error {
	s.mu.Lock()
	failed := s.failed
	s.stillReadable = false
	if failed == nil {
		s.failed = fmt.Errorf("raft log %s is closed: %w", s.path, fs.ErrClosed)
	}
	s.mu.Unlock()
	var err error
	if failed == nil {
		err = s.file.mark()
	}
	if err := errors.Join(err, s.file.Close()); err != nil {
		return fmt.Errorf("close raft log: %w", err)
	}
	return nil
}
