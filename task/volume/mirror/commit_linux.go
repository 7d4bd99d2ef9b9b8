package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"shoal/internal/atomicfile"
	"shoal/task/volume/tree"
)

// Commit makes what was received the copy's tree, under the name version. It is on disk when
// Commit returns. After a crash, Open finds either the old version or the new one.
// After an error, State says whether the old version is still there; if not, call Open.
func (r *Replica) Commit(version string) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := checkVersion(version); err != nil {
		return err
	}
	u, d := r.received, r.direct
	r.received, r.direct = nil, nil
	switch {
	case d != nil:
		if err := r.finishDirect(d); err != nil {
			return err
		}
		return r.save(*d.result, version)
	case u == nil:
		return fmt.Errorf("commit %s: nothing was received", r.dir)
	}
	p := u.plan()
	if err := r.prepare(u, p); err != nil {
		return errors.Join(err, remove(r.dir, journalName))
	}
	r.step()
	if err := atomicfile.Write(r.path(commitName), []byte(r.commitPrefix()+version), 0o600); err != nil {
		// The file may exist all the same, and the next journal must not be taken for this one.
		if r.failed = remove(r.dir, commitName, journalName); r.failed != nil {
			r.state.Store(new(State))
		}
		return errors.Join(err, r.failed)
	}
	r.state.Store(new(State))
	r.failed = r.replay(u, p, version)
	return r.failed
}

// commitPrefix ties the commit file to the index that the journal builds on. With any other
// index, the commit is already complete.
func (r *Replica) commitPrefix() string { return fmt.Sprintf("%016x ", r.index.sum) }

// prepare looks for reasons why the journal could not be applied, while the old version can
// still stay.
func (r *Replica) prepare(u *update, p plan) error {
	dir, err := tree.Open(r.path(dataName))
	if err != nil {
		return err
	}
	defer dir.Close()
	// These files are about to get new stamps, which would hide a modification.
	touched := slices.Collect(maps.Keys(u.renamed))
	for _, i := range p.put {
		touched = append(touched, u.files[i].Path)
	}
	for _, path := range touched {
		if old, ok := position(u.old, path); ok && u.old[old].Kind != tree.Hardlink {
			stamp, err := dir.Stamp(u.old[old].Path)
			if err != nil && !errors.Is(err, fs.ErrNotExist) {
				return err
			} else if stamp != r.index.local[old] {
				return r.modified(u.old[old].Path)
			}
		}
	}
	var disk unix.Statfs_t
	if err := unix.Statfs(r.dir, &disk); err != nil {
		return &fs.PathError{Op: "statfs", Path: r.dir, Err: err}
	}
	need, free := u.space(p), int64(disk.Bavail)*int64(disk.Bsize)
	if uint32(disk.Type) == unix.BTRFS_SUPER_MAGIC { // it overwrites nothing in place
		need += u.stats.Sent
	}
	if need > free {
		return fmt.Errorf("commit %s: it needs %d bytes, and %d are free: %w", r.dir, need, free, unix.ENOSPC)
	}
	return nil
}

// recover finishes the commit that a crash or an error has interrupted, if there is one.
func (r *Replica) recover() error {
	commit, err := os.ReadFile(r.path(commitName))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	version, pending := strings.CutPrefix(string(commit), r.commitPrefix())
	if !pending || len(r.index.local) == 0 {
		return nil
	}
	if root, err := r.rootStamp(); err != nil || root.Inode != r.index.local[0].Inode {
		return err // the journal is for another tree
	}
	u, err := r.readJournal(new(fileWriter))
	if err != nil {
		return err
	}
	if err := r.replay(u, u.plan(), version); !errors.Is(err, tree.ErrXattrsNotStored) {
		return err
	}
	return nil // the replica has no version now
}

// replay applies the journal. It can be repeated from any point.
func (r *Replica) replay(u *update, p plan, version string) error {
	dir, err := tree.Open(r.path(dataName))
	if err != nil {
		return err
	}
	defer dir.Close()
	x, err := r.apply(dir, u, p, r.index.local, false, func() error {
		if len(u.written) == 0 {
			return nil
		}
		// Content of a file that did not last could replace what a first try has put there.
		_, err := r.readJournal(&fileWriter{dir: dir, step: r.step, want: func(path string) bool {
			f := find(u.files, path)
			return f != nil && f.Kind == tree.Regular
		}})
		return err
	})
	if errors.Is(err, tree.ErrXattrsNotStored) {
		// Another replay would fail again. Without a version, the next round repairs the tree.
		r.setIndex(index{})
		return cmp.Or(Release(r.dir), err)
	}
	if err == nil {
		err = r.save(x, version)
	}
	if err != nil {
		return fmt.Errorf("%s is not whole until its commit is finished: %w", r.dir, err)
	}
	r.step()
	return remove(r.dir, commitName, journalName)
}

func (r *Replica) readJournal(w *fileWriter) (*update, error) {
	file, err := os.Open(r.path(journalName))
	if err != nil {
		return nil, err
	}
	defer file.Close()
	var u *update
	frames, err := newFrameReader(file)
	if err == nil {
		u, err = readUpdate(context.Background(), frames, r.index.files, w, nil)
	}
	if err != nil {
		return nil, fmt.Errorf("apply %s: %w", file.Name(), err)
	}
	return u, nil
}
