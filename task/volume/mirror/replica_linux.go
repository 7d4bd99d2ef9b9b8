package mirror

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"

	"shoal/internal/atomicfile"
	"shoal/task/volume/tree"
)

// The names in a copy's folder.
const (
	dataName    = "data"    // the tree
	indexName   = "index"   // exists only while the tree has a version
	journalName = "journal" // an answer, as it arrived
	commitName  = "commit"  // exists while the journal must be applied
)

// Replica is a copy of a directory. A round is WriteIndex, Receive and Commit, on the same
// Replica. It holds no open files, and a folder must have only one Replica at a time.
type Replica struct {
	dir   string
	state atomic.Pointer[State]
	step  func() // called before each change on disk, where tests crash

	mu       sync.Mutex
	index    index
	offered  uint64  // the checksum of the index that WriteIndex wrote
	received *update // by Receive into the journal
	direct   *direct // by Receive into the tree
	failed   error   // of a commit that has begun, and that only Open can finish
}

// State describes a copy.
type State struct {
	Version string // of the last commit; empty if the tree is not whole
	Files   int
	Bytes   int64
}

// Open opens the copy in the folder dir, which it creates if needed. The tree is dir/data,
// once something was received. Open finishes a commit that was interrupted; if that fails,
// the tree is not whole until a later Open succeeds, or Release gives up its version.
func Open(dir string) (*Replica, error) { return open(dir, func() {}) }

func open(dir string, step func()) (*Replica, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	r := &Replica{dir: dir, step: step}
	saved, err := os.Open(r.path(indexName))
	if err == nil {
		r.index, err = readIndex(saved)
		saved.Close()
	}
	// A damaged index costs only the version, but one that cannot be read now may be whole.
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
	if len(r.index.local) == 0 || len(r.index.local) != len(r.index.files) || !r.index.local[0].Matches(root) {
		r.setIndex(index{}) // a rename changes the stamp, too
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

// State returns what the copy has. It does not wait for other calls.
func (r *Replica) State() State { return *r.state.Load() }

// Warnings says what the last Commit could not store. See SendOptions.SkipUnsupported.
func (r *Replica) Warnings() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.index.warnings
}

func (r *Replica) path(name string) string { return filepath.Join(r.dir, name) }

func (r *Replica) setIndex(x index) {
	s := State{Version: x.version}
	s.Files, s.Bytes = size(x.files)
	r.index = x
	r.state.Store(&s)
}

// save gives the tree a version. The tree must be on disk.
func (r *Replica) save(x index, version string) error {
	r.step()
	x.version = version
	err := atomicfile.WriteWith(r.path(indexName), 0o600, func(w io.Writer) (err error) {
		x.sum, err = x.write(w)
		return err
	})
	if err == nil {
		r.setIndex(x)
	}
	return err
}

// Release makes the folder dir forget its version, and leaves dir/data alone if it exists.
// A Replica of dir must not be used afterwards.
//
// To turn a copy into a volume: Open, Check, rename dir/data, sync the new parent
// directory, and Release. After a crash before the rename, the copy is as it was; after
// the rename, Open finds an empty copy, with or without Release.
func Release(dir string) error { return remove(dir, indexName, commitName, journalName) }

// remove removes files in the given order, and what atomicfile has left in a crash.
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
		if err == nil && name != journalName { // a journal alone means nothing
			err = atomicfile.SyncDir(dir)
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// Adopt makes a copy of the given version from the tree at dir/data, to which nothing
// writes any more. It reads all data.
//
// The order is: Open or Release dir, rename the tree to dir/data, Adopt. After a crash in
// between, Open finds a copy without a version, and Adopt can be repeated.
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
