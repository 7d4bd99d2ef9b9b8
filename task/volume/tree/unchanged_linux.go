package tree

import (
	"context"
	"errors"
	"slices"
)

var errDiffers = errors.New("the directory has changed")

// Unchanged reports whether dir still has the content of o.Known, without pausing its writers. If so, it returns the same
// files with newer stamps, which make the next call cheaper. It stores nothing.
func Unchanged(ctx context.Context, dir string, o Options) (files []File, ok bool, _ error) {
	d, err := Open(dir)
	if err != nil {
		return nil, false, err
	}
	defer func() { _ = d.Close() }()
	c := capture{Options: o, dir: d, files: o.Known, reliable: hasReliableStamps(d.fds[0]), live: true}
	c.Store = func(_ context.Context, content *Content) ([]Extent, error) {
		if len(content.Changed) > 0 || len(content.Kept) != len(content.Known) {
			return nil, errDiffers
		}
		return nil, nil
	}
	err = c.pass(ctx, func(ctx context.Context, f *File, content *Content) error {
		i, found := slices.BinarySearchFunc(o.Known, f.Path, func(f File, path string) int { return ComparePaths(f.Path, path) })
		if !found || !o.Known[i].Equal(&f.Entry) {
			return errDiffers
		}
		return c.compareAndStore(ctx, f, content)
	})
	if errors.Is(err, errDiffers) {
		return nil, false, nil
	}
	isSame := func(a, b File) bool { return a.Equal(&b.Entry) }
	return c.files, err == nil && slices.EqualFunc(c.files, o.Known, isSame), err
}
