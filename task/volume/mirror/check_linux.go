package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/shoal-cluster/shoal/task/volume/tree"
)

// ErrModified means that something other than this package has changed the files of a volume replica. The
// replica then has no version until the next replication round has repaired it.
var ErrModified = errors.New("the copy was modified")

// Check returns an error unless the replica's files completely match the version that State reports. Check
// calls stat for each file, but reads no file data.
func (r *Replica) Check(ctx context.Context) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.State().Version == "" {
		return fmt.Errorf("%s has no complete copy", r.dir)
	}
	_, err := r.compare(ctx)
	return err
}

// compare walks the replica's directory tree, and returns ErrModified if the tree differs from the index.
func (r *Replica) compare(ctx context.Context) (found []tree.File, err error) {
	dir, err := tree.Open(r.path(dataName))
	if err == nil {
		defer dir.Close()
		found, err = dir.Walk(ctx)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	rest := found
	for f, local := range r.index.files.From(tree.Root) {
		if len(rest) == 0 {
			return found, r.markModified(f.Path)
		}
		if !isUnchanged(f, local, &rest[0]) {
			break
		}
		rest = rest[1:]
	}
	if len(rest) > 0 {
		return found, r.markModified(rest[0].Path)
	}
	return found, nil
}

// isUnchanged reports whether a file found while walking the directory tree still matches a file of the index.
func isUnchanged(f *tree.File, local tree.Stamp, found *tree.File) bool {
	return f.Path == found.Path && local == found.Stamp && (found.Kind != tree.Hardlink || f.Target == found.Target)
}

// auditSize is the number of files that a repeated round checks, in addition to those that it changes.
const auditSize = 512

// Recheck makes the next round check all files.
func (r *Replica) Recheck() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.auditFrom = ""
}

// audit reports whether the replica has a version, and its next files still have their stamps. The stamp of a directory
// reveals added files, and replaced hard links.
func (r *Replica) audit(ctx context.Context) bool {
	if r.index.version == "" {
		r.auditFrom = tree.Root // The caller checks all files.
		return false
	}
	dir, err := tree.Open(r.path(dataName))
	if err != nil {
		return false
	}
	defer func() { _ = dir.Close() }()
	count := 0
	for f, local := range r.index.files.From(cmp.Or(r.auditFrom, tree.Root)) {
		if count == auditSize && r.auditFrom != "" {
			r.auditFrom = f.Path
			return true
		}
		count++
		if stamp, err := dir.Stamp(f.Path); err != nil || ctx.Err() != nil || f.Kind != tree.Hardlink && stamp != local {
			return false
		}
	}
	r.auditFrom = tree.Root
	return true
}

// markModified clears the replica's version after an external change, and returns ErrModified. The index stays in
// memory because most of its entries are still valid.
func (r *Replica) markModified(path string) error {
	r.index.version, r.received = "", nil
	r.setIndex(r.index)
	if err := Release(r.dir); err != nil {
		return err
	}
	return fmt.Errorf("%w: %q in %s", ErrModified, path, r.path(dataName))
}

// refresh updates the index to match the current directory tree, and hashes the files that the index does not
// know. refresh is used to repair a replica, to resume an interrupted transfer, and to turn a former volume
// into a replica.
func (r *Replica) refresh(ctx context.Context) error {
	found, err := r.compare(ctx)
	if !errors.Is(err, ErrModified) {
		return err
	}
	if len(found) == 0 {
		r.setIndex(index{})
		return nil
	}
	var known []tree.File
	for f, local := range r.index.files.From(tree.Root) {
		f.Stamp = local
		known = append(known, *f)
	}
	var blocks blockReader
	store := func(ctx context.Context, c *tree.Content) ([]tree.Extent, error) {
		return blocks.read(ctx, c, func([]tree.Extent, []byte) error { return nil })
	}
	// A former volume may contain entries that exceed the supported limits. These entries are skipped, and
	// are deleted only when their directory is removed.
	now, err := tree.Capture(ctx, r.path(dataName), tree.Options{Known: known, Store: store, SkipUnsupported: true})
	if err != nil {
		return err
	}
	var x index
	for i := range now.Files {
		f := &now.Files[i]
		if i >= len(found) || found[i].Path != f.Path {
			return r.markModified(f.Path)
		}
		f.Stamp = tree.Stamp{}
		if old, local := r.index.files.Get(f.Path); old != nil && isUnchanged(old, local, &found[i]) {
			f.Stamp = old.Stamp
		}
		x.files.Put(f, found[i].Stamp)
	}
	r.setIndex(x)
	return nil
}

// LooksComplete reports whether dir contains a replica with a complete version. Unlike Open and Check,
// LooksComplete changes nothing, reads almost nothing, and may be called during a replication round.
func LooksComplete(dir string) bool {
	for _, name := range []string{indexName, dataName} {
		if _, err := os.Lstat(filepath.Join(dir, name)); err != nil {
			return false
		}
	}
	return true
}
