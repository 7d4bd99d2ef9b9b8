package mirror

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"shoal/task/volume/tree"
)

// ErrModified means that something other than this package has changed a copy's tree.
// The copy then has no version, until the next round has repaired it.
var ErrModified = errors.New("the copy was modified")

// Check returns an error unless the tree is the whole version that State names. It calls
// stat for each file, and reads no data.
func (r *Replica) Check(ctx context.Context) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.State().Version == "" {
		return fmt.Errorf("%s has no complete copy", r.dir)
	}
	_, err := r.compare(ctx)
	return err
}

// compare walks the tree. If it differs from the index, the error is ErrModified.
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
			return found, r.modified(r.index.files[i].Path)
		} else if i >= len(r.index.files) || !r.unchanged(i, &found[i]) {
			return found, r.modified(found[i].Path)
		}
	}
	return found, nil
}

// unchanged reports whether a file of a walk is still entry i of the index.
func (r *Replica) unchanged(i int, found *tree.File) bool {
	f := &r.index.files[i]
	return f.Path == found.Path && r.index.local[i] == found.Stamp && (found.Kind != tree.Hardlink || f.Target == found.Target)
}

// modified gives up the version. The index stays in memory, as most of it still holds.
func (r *Replica) modified(path string) error {
	r.index.version, r.received = "", nil
	r.setIndex(r.index)
	if err := Release(r.dir); err != nil {
		return err
	}
	return fmt.Errorf("%w: %q in %s", ErrModified, path, r.path(dataName))
}

// refresh makes the index describe the tree as it is, and hashes the files that it does not
// know. That is how a copy is repaired, resumed and adopted.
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
	// A former volume may have entries beyond the limits. They go when their directory is removed.
	now, err := tree.Capture(ctx, r.path(dataName), tree.Options{Known: known, Store: store, SkipUnsupported: true})
	if err != nil {
		return err
	}
	x := index{files: now.Files, local: make([]tree.Stamp, len(now.Files))}
	for i := range x.files {
		f := &x.files[i]
		if i >= len(found) || found[i].Path != f.Path {
			return r.modified(f.Path)
		}
		x.local[i], f.Stamp = found[i].Stamp, tree.Stamp{}
		if old, ok := position(r.index.files, f.Path); ok && r.unchanged(old, &found[i]) {
			f.Stamp = r.index.files[old].Stamp
		}
	}
	r.setIndex(x)
	return nil
}
