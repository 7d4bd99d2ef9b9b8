package tree

import (
	"context"
	"errors"
	"slices"
)

var errDiffers = errors.New("the directory has changed")

// Unchanged reports whether dir still has the content of o.Baseline, without pausing its writers. If so, the baseline gets
// newer stamps, which make the next call cheaper. It stores nothing.
func Unchanged(ctx context.Context, dir string, o Options) (bool, error) {
	d, err := Open(dir)
	if err != nil {
		return false, err
	}
	defer func() { _ = d.Close() }()
	d.only = o.File
	c, err := newCapture(d, o, true)
	if err != nil {
		return false, err
	}
	c.Store = func(_ context.Context, content *Content) ([]Extent, error) {
		if len(content.Changed) > 0 || len(content.Kept) != len(content.Known) {
			return nil, errDiffers
		}
		return nil, nil
	}
	err = c.pass(ctx, func(ctx context.Context, f *File, content *Content) error {
		if known, _ := o.Baseline.files.Get(f.Path); known == nil || !known.Equal(&f.Entry) {
			return errDiffers
		}
		return c.compareAndStore(ctx, f, content)
	})
	if errors.Is(err, errDiffers) {
		return false, nil
	} else if err != nil {
		return false, err
	}
	c.collect()
	// The directory of a single file changes with its other files.
	isSame := func(a, b File) bool { return a.Equal(&b.Entry) || o.File != "" && a.Path == Root }
	if !slices.EqualFunc(c.files, c.Known, isSame) {
		return false, nil
	}
	if o.File != "" {
		c.files[0] = c.Known[0] // The baseline must keep the directory as it is stored.
	}
	o.Baseline.Advance(Snapshot{Files: c.files, Replaced: c.Known})
	return true, nil
}
