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

	"github.com/shoal-cluster/shoal/cluster/lib/atomicfile"
	"github.com/shoal-cluster/shoal/task/volume/tree"
)

// Commit applies the received changes to the replica's directory tree, and records the result as the given
// version. The data is on disk when Commit returns. After a crash, Open finds either the old version or the
// new version. After an error, State reports whether the old version is still available. If it is not, the
// caller must call Open again.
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
		return r.saveUpdate(d.update, d.local, version)
	case u == nil:
		return fmt.Errorf("commit %s: nothing was received", r.dir)
	}
	p := u.plan()
	if err := r.prepare(u, p); err != nil {
		return errors.Join(err, remove(r.dir, journalName))
	}
	r.step()
	if err := atomicfile.Write(r.path(commitName), []byte(r.commitPrefix()+version), 0o600); err != nil {
		// The commit file may exist despite the error. Remove the file, so that the next journal is not
		// mistaken for the journal of this commit.
		r.failed = remove(r.dir, commitName, journalName)
		if r.failed != nil {
			r.state.Store(new(State))
		}
		return errors.Join(err, r.failed)
	}
	r.state.Store(new(State))
	r.failed = r.replay(u, p, version)
	return r.failed
}

// commitPrefix returns the prefix of the commit marker file. The prefix is the checksum of the replica's file
// index before the pending changes. If the replica's index has a different checksum, the changes have already
// been applied.
func (r *Replica) commitPrefix() string { return fmt.Sprintf("%016x ", r.index.sum) }

// prepare checks for problems that would prevent the journal from being applied. It runs before the replica
// is changed, so that the old version can still be kept.
func (r *Replica) prepare(u *update, p plan) error {
	dir, err := tree.Open(r.path(dataName))
	if err != nil {
		return err
	}
	defer dir.Close()
	// Check the files that the commit will change. They are about to get new stamps (change-detection
	// metadata), which would hide an external modification.
	touched := slices.Collect(maps.Keys(u.renamed))
	for _, i := range p.put {
		touched = append(touched, u.files[i].Path)
	}
	for _, path := range touched {
		if old, ok := position(u.old, path); ok && u.old[old].Kind != tree.Hardlink {
			stamp, err := dir.Stamp(u.old[old].Path)
			if err != nil && !errors.Is(err, fs.ErrNotExist) {
				return err
			} else if stamp != u.local[old] {
				return r.markModified(u.old[old].Path)
			}
		}
	}
	var disk unix.Statfs_t
	if err := unix.Statfs(r.dir, &disk); err != nil {
		return &fs.PathError{Op: "statfs", Path: r.dir, Err: err}
	}
	need, free := u.space(p), int64(disk.Bavail)*int64(disk.Bsize)
	if uint32(disk.Type) == unix.BTRFS_SUPER_MAGIC { // Btrfs is copy-on-write, so overwritten data also needs new space
		need += u.stats.Sent
	}
	if need > free {
		return fmt.Errorf("commit %s: it needs %d bytes, and %d are free: %w", r.dir, need, free, unix.ENOSPC)
	}
	return nil
}

// recover finishes a commit that was interrupted by a crash or an error, if there is such a commit.
func (r *Replica) recover() error {
	commit, err := os.ReadFile(r.path(commitName))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	version, pending := strings.CutPrefix(string(commit), r.commitPrefix())
	storedRoot, stamp := r.index.files.Get(tree.Root)
	if !pending || storedRoot == nil {
		return nil
	}
	if root, err := r.rootStamp(); err != nil || root.Inode != stamp.Inode {
		return err // the journal belongs to a different directory tree
	}
	u, err := r.readJournal(new(fileWriter))
	if err != nil {
		return err
	}
	if err := r.replay(u, u.plan(), version); !errors.Is(err, tree.ErrXattrsNotStored) {
		return err
	}
	return nil // the replay cleared the replica's version, so the next replication round repairs the replica
}

// replay applies the journal to the replica. It is safe to repeat, no matter where an earlier attempt was
// interrupted.
func (r *Replica) replay(u *update, p plan, version string) error {
	dir, err := tree.Open(r.path(dataName))
	if err != nil {
		return err
	}
	defer dir.Close()
	local, err := r.apply(dir, u, p, false, func() error {
		if len(u.written) == 0 {
			return nil
		}
		// Write data only to paths that are regular files in the new version. Data for a file that was
		// replaced during the transfer could overwrite the entry that an earlier replay created at that path.
		_, err := r.readJournal(&fileWriter{dir: dir, step: r.step, want: func(path string) bool {
			f := find(u.files, path)
			return f != nil && f.Kind == tree.Regular
		}})
		return err
	})
	if errors.Is(err, tree.ErrXattrsNotStored) {
		// Replaying the journal again would fail in the same way. Clear the replica's version, so that the
		// next replication round repairs the directory tree.
		r.setIndex(index{})
		return cmp.Or(Release(r.dir), err)
	}
	if err == nil {
		err = r.saveUpdate(u, local, version)
	}
	if err != nil {
		return fmt.Errorf("%s is inconsistent until its commit has finished: %w", r.dir, err)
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
		u, err = readUpdate(context.Background(), frames, r.index.files, w)
	}
	if err != nil {
		return nil, fmt.Errorf("apply %s: %w", file.Name(), err)
	}
	return u, nil
}
