package cluster

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/containerd/errdefs"
	"github.com/hashicorp/raft"

	"github.com/shoal-cluster/shoal/cluster/lib/atomicfile"
	"github.com/shoal-cluster/shoal/cluster/seal"
)

// snapshotStore stores each raft snapshot in one file with this layout (sizes in bytes):
//
//	magic 8 | description length 4 | description (JSON) | authentication seal 40 | state in encrypted chunks
//
// The description is not encrypted, but it is authenticated by a seal that has an empty payload and is bound
// to the description's exact text. Each chunk is bound to the file, through the random mark in the
// description, and to its position in the file. The last chunk is marked as the last.
//
// The raft library's FileSnapshotStore protects only the state. If a description is corrupted,
// FileSnapshotStore silently skips the snapshot or uses a wrong index.
type snapshotStore struct {
	dir string
	key *seal.Key
	// past reports whether a snapshot comes from a leader and raft has already applied entries beyond the
	// snapshot's index. It is nil while raft is not running.
	past func(index uint64) bool

	mu     sync.Mutex // mu guards retain and the removal of old snapshots.
	retain int
}

const (
	snapshotMagic  = "SHOALSN2"
	snapshotSuffix = ".snap"
	snapshotTemp   = ".tmp"

	// maxDescription limits how many bytes are read if the length field of a snapshot's description is
	// corrupted. The description for a hundred managers takes about 10 KB.
	maxDescription = 1 << 20

	// snapshotChunkSize is the size of the chunks in which a snapshot's state is encrypted.
	snapshotChunkSize       = 64 << 10
	sealedSnapshotChunkSize = snapshotChunkSize + seal.Overhead
)

// description is the metadata of a snapshot.
type description struct {
	ClusterID string
	Mark      string            // Mark is a random value that is unique to this snapshot file.
	Meta      raft.SnapshotMeta // Meta is stored without ID and Size, which are derived from the file.
}

func snapshotID(term, index uint64) string { return fmt.Sprintf("%020d-%020d", term, index) }

func headPlace(text []byte) seal.Place {
	sum := sha256.Sum256(text)
	return seal.Place{Kind: seal.KindSnapshotHead, Name: string(sum[:])}
}

func snapshotChunkPlace(mark string, n uint64, last bool) seal.Place {
	if last {
		mark += " end"
	}
	return seal.Place{Kind: seal.KindSnapshot, Name: mark, Index: n}
}

// open creates the directory and removes unfinished snapshots.
func (s *snapshotStore) open() error {
	if err := os.MkdirAll(s.dir, 0o700); err != nil {
		return fmt.Errorf("create snapshot directory: %w", err)
	}
	stale, err := filepath.Glob(filepath.Join(s.dir, "*"+snapshotTemp))
	if err != nil {
		return err
	}
	for _, path := range stale {
		if err := os.Remove(path); err != nil {
			return fmt.Errorf("remove unfinished snapshot: %w", err)
		}
	}
	return nil
}

// ids returns the IDs of the completed snapshots, newest first. The file names start with the fixed-width
// raft term and index, so sorting by name sorts by age.
func (s *snapshotStore) ids() ([]string, error) {
	files, err := os.ReadDir(s.dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("list snapshots: %w", err)
	}
	var ids []string
	for _, f := range files {
		if id, ok := strings.CutSuffix(f.Name(), snapshotSuffix); ok {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	slices.Reverse(ids)
	return ids, nil
}

func (s *snapshotStore) path(id string) string { return filepath.Join(s.dir, id+snapshotSuffix) }

// List returns only the newest snapshot. If raft knew about older snapshots, it would fall back to them when
// the newest is corrupted. However, the log entries in between have been deleted, and raft panics at such a
// gap. Older snapshots are kept only for operators.
func (s *snapshotStore) List() ([]*raft.SnapshotMeta, error) {
	s.mu.Lock() // The lock prevents a newer snapshot from deleting this snapshot before it is read.
	defer s.mu.Unlock()
	ids, err := s.ids()
	if err != nil || len(ids) == 0 {
		return nil, err
	}
	f, meta, _, err := s.describe(ids[0])
	if err != nil {
		return nil, err
	}
	return []*raft.SnapshotMeta{meta}, f.Close()
}

// Open implements raft.SnapshotStore. It verifies the whole file before it returns any data.
func (s *snapshotStore) Open(id string) (_ *raft.SnapshotMeta, _ io.ReadCloser, err error) {
	f, meta, r, err := s.describe(id)
	if err != nil {
		return nil, nil, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, f.Close())
		}
	}()
	check := *r
	if _, err := io.Copy(io.Discard, &check); err != nil {
		if errors.Is(err, seal.ErrSealed) {
			return nil, nil, s.damaged(id, err.Error())
		}
		return nil, nil, fmt.Errorf("read snapshot: %w", err)
	}
	type reader struct {
		io.Reader
		io.Closer
	}
	return meta, reader{r, f}, nil
}

// describe reads the description of a snapshot and returns a reader for its state.
func (s *snapshotStore) describe(id string) (_ *os.File, _ *raft.SnapshotMeta, _ *snapshotChunkReader, err error) {
	f, err := os.Open(s.path(id))
	if err != nil {
		return nil, nil, nil, fmt.Errorf("open snapshot: %w", err)
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, f.Close())
		}
	}()
	info, err := f.Stat()
	if err != nil {
		return nil, nil, nil, fmt.Errorf("open snapshot: %w", err)
	}
	var head [len(snapshotMagic) + 4]byte
	if _, err := io.ReadFull(f, head[:]); err != nil || string(head[:len(snapshotMagic)]) != snapshotMagic {
		return nil, nil, nil, s.damaged(id, "not a snapshot file")
	}
	length := int64(binary.BigEndian.Uint32(head[len(snapshotMagic):]))
	start := int64(len(head)) + length + seal.Overhead
	sealed := info.Size() - start
	if length > maxDescription || sealed < seal.Overhead {
		return nil, nil, nil, s.damaged(id, "file is truncated")
	}
	text := make([]byte, length+seal.Overhead)
	if _, err := io.ReadFull(f, text); err != nil {
		return nil, nil, nil, fmt.Errorf("open snapshot: %w", err)
	}
	text, vouched := text[:length], text[length:]
	var d description
	if err := json.Unmarshal(text, &d); err == nil && d.ClusterID != s.key.Owner().ClusterID {
		return nil, nil, nil, fmt.Errorf(
			"snapshot %s belongs to cluster %s, but this is cluster %s; remove the snapshot file: %w",
			s.path(id),
			d.ClusterID,
			s.key.Owner().ClusterID,
			errdefs.ErrFailedPrecondition,
		)
	}
	if _, err := s.key.Open(headPlace(text), vouched); err != nil {
		return nil, nil, nil, s.damaged(id, err.Error())
	}
	if id != snapshotID(d.Meta.Term, d.Meta.Index) {
		return nil, nil, nil, s.damaged(id, "the raft term and index in the snapshot do not match its file name")
	}
	pieces := (sealed + sealedSnapshotChunkSize - 1) / sealedSnapshotChunkSize
	if sealed-(pieces-1)*sealedSnapshotChunkSize < seal.Overhead {
		return nil, nil, nil, s.damaged(id, "file is truncated")
	}
	d.Meta.ID = id
	d.Meta.Size = sealed - pieces*seal.Overhead
	return f, &d.Meta, &snapshotChunkReader{key: s.key, mark: d.Mark, file: io.NewSectionReader(f, start, sealed), pieces: uint64(pieces)}, nil
}

// snapshotChunkReader decrypts a snapshot's state chunk by chunk. A copy of a snapshotChunkReader that has not been read from
// also starts at the beginning.
type snapshotChunkReader struct {
	key    *seal.Key
	mark   string
	file   *io.SectionReader
	pieces uint64
	next   uint64
	plain  []byte
}

func (r *snapshotChunkReader) Read(b []byte) (int, error) {
	for len(r.plain) == 0 {
		if r.next == r.pieces {
			return 0, io.EOF
		}
		at := int64(r.next) * sealedSnapshotChunkSize
		sealed := make([]byte, min(sealedSnapshotChunkSize, r.file.Size()-at))
		if _, err := r.file.ReadAt(sealed, at); err != nil {
			return 0, err
		}
		plain, err := r.key.Open(snapshotChunkPlace(r.mark, r.next, r.next+1 == r.pieces), sealed)
		if err != nil {
			return 0, err
		}
		r.plain = plain
		r.next++
	}
	n := copy(b, r.plain)
	r.plain = r.plain[n:]
	return n, nil
}

func (s *snapshotStore) damaged(id, why string) error {
	return fmt.Errorf(
		"snapshot %s is damaged (%s); move the data directory away and join again, or restore a backup (shoal backup restore): %w",
		s.path(id),
		why,
		errdefs.ErrDataLoss,
	)
}

// newest verifies the newest snapshot and returns its index, 0 if there is none.
func (s *snapshotStore) newest() (uint64, error) {
	ids, err := s.ids()
	if err != nil || len(ids) == 0 {
		return 0, err
	}
	meta, r, err := s.Open(ids[0])
	if err != nil {
		return 0, err
	}
	return meta.Index, r.Close()
}

// Create implements raft.SnapshotStore.
func (s *snapshotStore) Create(
	version raft.SnapshotVersion,
	index, term uint64,
	configuration raft.Configuration,
	configurationIndex uint64,
	_ raft.Transport,
) (_ raft.SnapshotSink, err error) {
	// Raft creates local snapshots one at a time, and installs snapshots from the leader one at a time. An
	// installed snapshot replaces a local snapshot with the same term and index.
	if err := s.checkNotStale(index); err != nil {
		return nil, err
	}
	id := snapshotID(term, index)
	mark := rand.Text()
	text, err := json.Marshal(description{
		ClusterID: s.key.Owner().ClusterID,
		Mark:      mark,
		Meta: raft.SnapshotMeta{
			Version: version, Index: index, Term: term,
			Configuration: configuration, ConfigurationIndex: configurationIndex,
		},
	})
	if err != nil {
		return nil, fmt.Errorf("encode snapshot metadata: %w", err)
	}
	f, err := os.CreateTemp(s.dir, id+".*"+snapshotTemp) // CreateTemp creates the file with mode 0600.
	if err != nil {
		return nil, fmt.Errorf("create snapshot: %w", err)
	}
	sink := &snapshotSink{store: s, id: id, index: index, mark: mark, file: f, plain: make([]byte, 0, snapshotChunkSize)}
	head := binary.BigEndian.AppendUint32([]byte(snapshotMagic), uint32(len(text)))
	head = append(append(head, text...), s.key.Seal(headPlace(text), nil)...)
	if _, err := f.Write(head); err != nil {
		return nil, errors.Join(fmt.Errorf("write snapshot: %w", err), sink.Cancel())
	}
	return sink, nil
}

// checkNotStale rejects an outdated snapshot. Raft would roll back to such a snapshot and apply the
// subsequent log entries again. Those entries may already have been deleted because of a newer snapshot that
// is complete or nearly complete, and raft panics if an entry is missing.
func (s *snapshotStore) checkNotStale(index uint64) error {
	if s.past != nil && s.past(index) {
		return fmt.Errorf("snapshot at entry %d comes too late: later raft log entries have already been applied", index)
	}
	found, err := s.List()
	if err != nil || len(found) == 0 || found[0].Index <= index {
		return nil // Ignore the error, so that a corrupted snapshot can be replaced.
	}
	return fmt.Errorf("snapshot at entry %d comes too late: a newer snapshot already exists at entry %d", index, found[0].Index)
}

type snapshotSink struct {
	store  *snapshotStore
	id     string
	index  uint64
	mark   string
	file   *os.File
	plain  []byte // plain buffers the plaintext of the next chunk.
	pieces uint64
	failed error
	done   bool
}

func (k *snapshotSink) ID() string { return k.id }

// Write buffers a full chunk until more data arrives, because only then is it certain that the chunk is not
// the last one.
func (k *snapshotSink) Write(b []byte) (int, error) {
	if k.failed != nil {
		return 0, k.failed
	}
	n := 0
	for n < len(b) {
		if len(k.plain) == snapshotChunkSize {
			if err := k.flush(false); err != nil {
				return n, err
			}
		}
		m := min(len(b)-n, snapshotChunkSize-len(k.plain))
		k.plain = append(k.plain, b[n:n+m]...)
		n += m
	}
	return n, nil
}

func (k *snapshotSink) flush(last bool) error {
	if _, err := k.file.Write(k.store.key.Seal(snapshotChunkPlace(k.mark, k.pieces, last), k.plain)); err != nil {
		k.failed = fmt.Errorf("write snapshot: %w", err)
		return k.failed
	}
	k.plain = k.plain[:0]
	k.pieces++
	return nil
}

// Close completes the snapshot atomically: afterward the snapshot exists either in full or not at all. Close
// rejects the snapshot if a newer snapshot from the leader was installed while this one was being written.
// Otherwise raft would assume that its log ends at the older snapshot, and would vote in elections based on
// that.
func (k *snapshotSink) Close() error {
	if k.done {
		return nil
	}
	if k.failed != nil {
		return errors.Join(k.failed, k.Cancel())
	}
	if err := k.store.checkNotStale(k.index); err != nil {
		return errors.Join(err, k.Cancel())
	}
	if err := k.flush(true); err != nil {
		return errors.Join(err, k.Cancel())
	}
	if err := k.file.Sync(); err != nil {
		return errors.Join(fmt.Errorf("write snapshot: %w", err), k.Cancel())
	}
	k.done = true
	if err := k.file.Close(); err != nil {
		return errors.Join(fmt.Errorf("write snapshot: %w", err), os.Remove(k.file.Name()))
	}
	if err := os.Rename(k.file.Name(), k.store.path(k.id)); err != nil {
		return fmt.Errorf("finish snapshot: %w", err)
	}
	if err := atomicfile.SyncDir(k.store.dir); err != nil {
		return fmt.Errorf("finish snapshot: %w", err)
	}
	return k.store.reap()
}

// Cancel discards the snapshot.
func (k *snapshotSink) Cancel() error {
	if k.done {
		return nil
	}
	k.done = true
	return errors.Join(k.file.Close(), os.Remove(k.file.Name()))
}

// keep sets how many snapshots are retained and removes any excess snapshots.
func (s *snapshotStore) keep(n int) error {
	s.mu.Lock()
	s.retain = n
	s.mu.Unlock()
	return s.reap()
}

// reap removes old snapshots.
func (s *snapshotStore) reap() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	ids, err := s.ids()
	if err != nil {
		return err
	}
	for _, id := range ids[min(len(ids), s.retain):] {
		if err := os.Remove(s.path(id)); err != nil {
			return fmt.Errorf("remove old snapshot: %w", err)
		}
	}
	return nil
}
