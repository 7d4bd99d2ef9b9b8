package mirror

import (
	"context"
	"errors"
	"slices"

	"github.com/shoal-cluster/shoal/task/volume/tree"
)

// verifyMoved reports whether a tree whose stamps have changed still has exactly the content of the index, and then
// stores the new stamps. All stamps change when an operator copies Docker's data directory to another disk. The replica
// may be the only data left, so it must not lose its version because of that. verifyMoved reads all the data.
func (r *Replica) verifyMoved() (bool, error) {
	stored := r.index.files.Files()
	known := slices.Clone(stored)
	for i := range known {
		known[i].Stamp = tree.Stamp{} // Without a stamp, Capture compares the file's content.
	}
	dir, err := tree.Open(r.path(dataName))
	if err != nil {
		return false, err
	}
	defer dir.Close()
	ctx := context.Background()
	// The stamps are read before the content, so that Check notices a change in between.
	found, err := dir.Walk(ctx)
	if err != nil || !slices.EqualFunc(found, known, func(a, b tree.File) bool { return a.Path == b.Path }) {
		return false, err
	}
	refuseChanges := func(_ context.Context, c *tree.Content) ([]tree.Extent, error) {
		if len(c.Changed) > 0 {
			return nil, ErrModified
		}
		return nil, nil
	}
	now, err := tree.Capture(ctx, r.path(dataName), tree.Options{Known: known, Store: refuseChanges, SkipUnsupported: true})
	if errors.Is(err, ErrModified) {
		return false, nil
	}
	isSame := func(a, b tree.File) bool { return a.HasSameContent(&b) }
	if err != nil || !slices.EqualFunc(now.Files, stored, isSame) {
		return false, err
	}
	if err := dir.SyncAll(); err != nil {
		return false, err
	}
	for i := range found {
		r.index.files.Put(&stored[i], found[i].Stamp)
	}
	return true, r.save(r.index, r.index.version)
}
