package mirror

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"shoal/task/volume/tree"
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
	for i := range max(len(found), len(r.index.files)) {
		if i >= len(found) {
			return found, r.markModified(r.index.files[i].Path)
		} else if i >= len(r.index.files) || !r.unchanged(i, &found[i]) {
			return found, r.markModified(found[i].Path)
		}
	}
	return found, nil
}

// unchanged reports whether a file found while walking the directory tree still matches entry i of the index.
func (r *Replica) unchanged(i int, found *tree.File) bool {
	f := &r.index.files[i]
	return f.Path == found.Path && r.index.local[i] == found.Stamp && (found.Kind != tree.Hardlink || f.Target == found.Target)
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
	known := slices.Clone(r.index.files)
	for i := range known {
		known[i].Stamp = r.index.local[i]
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
	x := index{files: now.Files, local: make([]tree.Stamp, len(now.Files))}
	for i := range x.files {
		f := &x.files[i]
		if i >= len(found) || found[i].Path != f.Path {
			return r.markModified(f.Path)
		}
		x.local[i], f.Stamp = found[i].Stamp, tree.Stamp{}
		if old, ok := position(r.index.files, f.Path); ok && r.unchanged(old, &found[i]) {
			f.Stamp = r.index.files[old].Stamp
		}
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
