package mirror

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/shoal-cluster/shoal/cluster/lib/atomicfile"
	"github.com/shoal-cluster/shoal/task/volume/tree"
)

// These are the names of the entries in a replica's directory.
const (
	dataName    = "data"    // the replicated tree
	indexName   = "index"   // exists only while the tree has a version
	journalName = "journal" // the sender's response, exactly as received
	commitName  = "commit"  // exists while the journal must be applied
)

// Replica is a copy of a directory. A replication round consists of WriteIndex, Receive and Commit on the
// same Replica. A Replica holds no open files. Only one Replica may use a directory at a time.
type Replica struct {
	dir   string
	state atomic.Pointer[State]
	step  func() // called before each change on disk, so that tests can simulate a crash

	mu       sync.Mutex
	index    index
	offered  uint64  // the checksum of the index that WriteIndex wrote
	received *update // the update that Receive wrote to the journal
	direct   *direct // the update that Receive wrote straight into the tree
	failed   error   // the error of a partly applied commit, which only Open can finish
	// indexStamp is the stamp of the index file after the last change by this Replica.
	indexStamp tree.Stamp
	// auditFrom is the path at which the next audit begins. If it is empty, the audit checks all files.
	auditFrom string
}

// State describes the content of a replica.
type State struct {
	Version string // the version of the last commit; empty if the tree is incomplete
	Files   int
	Bytes   int64
}

// Open opens the replica in the directory dir, which it creates if needed. Once data has been received, the
// tree is in dir/data. Open finishes an interrupted commit. If that fails, the tree is incomplete until a
// later Open succeeds or Release discards its version.
func Open(dir string) (*Replica, error) { return open(dir, func() {}) }

func open(dir string, step func()) (*Replica, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	r := &Replica{dir: dir, step: step}
	saved, err := os.Open(r.path(indexName))
	if err == nil {
		r.index, err = readStoredIndex(saved)
		saved.Close()
	}
	// A corrupt index only means that the version is lost. An index that cannot be read right now may be
	// intact, so return the error.
	if _, ok := errors.AsType[*fs.PathError](err); ok && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	if err := r.recover(); err != nil {
		return nil, err
	}
	root, err := r.rootStamp()
	if err != nil {
		return nil, err
	}
	_, storedRoot := r.index.files.Get(tree.Root)
	isValid := storedRoot != tree.Stamp{} && root != tree.Stamp{}
	if isValid && storedRoot != root {
		if isValid, err = r.verifyMoved(); err != nil {
			return nil, err
		}
	}
	if !isValid {
		r.setIndex(index{})
		return r, Release(dir)
	}
	r.setIndex(r.index)
	return r, remove(dir, commitName, journalName)
}

// rootStamp returns the stamp of the tree's root, or zero if there is no tree.
func (r *Replica) rootStamp() (tree.Stamp, error) {
	dir, err := tree.Open(r.path(dataName))
	if errors.Is(err, fs.ErrNotExist) {
		return tree.Stamp{}, nil
	} else if err != nil {
		return tree.Stamp{}, err
	}
	defer dir.Close()
	return dir.Stamp(tree.Root)
}

// State returns the version and size of the replica. It does not block while other methods run.
func (r *Replica) State() State { return *r.state.Load() }

// Warnings lists what the last Commit could not store. See SendOptions.SkipUnsupported.
func (r *Replica) Warnings() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.index.warnings
}

func (r *Replica) path(name string) string { return filepath.Join(r.dir, name) }

func (r *Replica) setIndex(x index) {
	s := State{Version: x.version}
	s.Files, s.Bytes = size(x.files.Totals())
	r.index = x
	r.indexStamp = r.stampOfIndex()
	r.state.Store(&s)
}

// Release discards the version of the replica in dir, and leaves dir/data unchanged if it exists. A Replica
// of dir must not be used afterwards.
//
// To turn a replica into a volume: call Open and Check, rename dir/data, sync the new parent directory, and
// call Release. After a crash before the rename, the replica is unchanged. After a crash that follows the
// rename, Open finds an empty replica, whether or not Release was called.
func Release(dir string) error { return remove(dir, indexName, commitName, journalName) }

// remove removes files in the given order, and then any temporary files that atomicfile left behind in a crash.
func remove(dir string, names ...string) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), "."+indexName) || strings.HasPrefix(e.Name(), "."+commitName) {
			names = append(names, e.Name())
		}
	}
	for _, name := range names {
		err := os.Remove(filepath.Join(dir, name))
		if err == nil && name != journalName { // no sync is needed for the journal, which is ignored without a commit file
			err = atomicfile.SyncDir(dir)
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// Adopt turns the tree at dir/data into a replica with the given version. Nothing may write to the tree any
// more. Adopt reads all the data.
//
// The order of steps is: call Open or Release on dir, rename the tree to dir/data, and call Adopt. After a
// crash between these steps, Open finds a replica without a version, and Adopt can be called again.
func Adopt(ctx context.Context, dir, version string) (*Replica, error) {
	r := &Replica{dir: dir, step: func() {}}
	if err := checkVersion(version); err != nil {
		return nil, err
	}
	data, err := tree.Open(r.path(dataName))
	if err != nil {
		return nil, err
	}
	defer data.Close()
	if err := errors.Join(Release(dir), data.SyncAll()); err != nil {
		return nil, err
	}
	if err := r.refresh(ctx); err != nil {
		return nil, err
	}
	return r, r.save(r.index, version)
}

func checkVersion(version string) error {
	if version == "" || len(version) > maxVersion {
		return fmt.Errorf("the version of a copy must have 1 to %d bytes, not %d", maxVersion, len(version))
	}
	return nil
}

// Size is the number of entries below the root of a tree, and the sum of their sizes.
type Size struct{ Files, Bytes int64 }

// Sizes returns the size of the replica before the last Receive, and the size that it would have after
// Commit. If no update is waiting for Commit, both are the current size.
//
// The caller may decide not to commit. A replica with a version then stays complete, and the next round
// starts as usual. A replica without a version keeps the files that the source has removed, but Receive has
// already overwritten the files that the source has changed.
func (r *Replica) Sizes() (now, next Size) {
	r.mu.Lock()
	defer r.mu.Unlock()
	u := r.received
	if r.direct != nil {
		u = r.direct.update
	}
	if u == nil {
		state := r.State()
		now = Size{Files: int64(state.Files), Bytes: state.Bytes}
		return now, now
	}
	files, bytes := size(u.base.Totals())
	now = Size{Files: int64(files), Bytes: bytes}
	next = Size{Files: int64(u.stats.Files), Bytes: u.stats.Bytes}
	return now, next
}
