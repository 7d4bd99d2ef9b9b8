package mirror

import (
	"context"
	"errors"
	"fmt"
	"time"

	"shoal/task/volume/tree"
)

// update is what an answer means for a copy.
type update struct {
	old     []tree.File
	files   []tree.File              // the new tree
	written map[string][]tree.Extent // the content of files that the answer wrote to, also of removed ones
	changed []string                 // paths that are new, removed, or have other metadata
	renamed map[string]string        // new names by the old ones; the new ones are in written, too
	linked  map[string]bool          // the old files with further names, once there is a rename
	stats   Stats
	maySkip bool          // see SendOptions.SkipUnsupported
	skipped tree.Warnings // by applying the update
}

// readUpdate reads and checks an answer, and passes the content of files on to w.
func readUpdate(ctx context.Context, r *frameReader, old []tree.File, w *fileWriter, progress func(int64)) (u *update, err error) {
	defer func() { err = errors.Join(err, w.close()) }()
	u = &update{old: old, files: make([]tree.File, 0, len(old)), written: map[string][]tree.Extent{}}
	kind, err := r.next()
	for err == nil && (kind == frameFile || kind == frameRename) {
		if kind == frameFile {
			kind, err = u.readFile(ctx, r, w, progress)
		} else {
			kind, err = u.readRename(r, w)
		}
	}
	for ; err == nil && (kind == frameEntry || kind == frameRemove); kind, err = r.next() {
		var f tree.File
		if kind == frameEntry {
			f = tree.File{Entry: r.Entry(), Stamp: r.Stamp()}
		} else {
			f.Path = r.Path()
		}
		for ; len(old) > 0 && tree.ComparePaths(old[0].Path, f.Path) < 0; old = old[1:] {
			u.files = append(u.files, old[0])
		}
		if len(old) == 0 || !old[0].Equal(&f.Entry) {
			u.changed = append(u.changed, f.Path)
		}
		if len(old) > 0 && old[0].Path == f.Path {
			old = old[1:]
		}
		if kind == frameEntry {
			var ok bool
			if f.Kind == tree.Regular {
				if f.Extents, ok = u.content(f.Path); !ok {
					return nil, fmt.Errorf("the content of %q is missing", f.Path)
				}
			}
			u.files = append(u.files, f)
		}
	}
	if err != nil {
		return nil, err
	}
	if kind != frameEnd {
		return nil, fmt.Errorf("unexpected frame of kind %d", kind)
	}
	u.files = append(u.files, old...)
	return u, u.finish(r)
}

// content returns the extents that a path has at this point of the answer.
func (u *update) content(path string) ([]tree.Extent, bool) {
	if extents, ok := u.written[path]; ok {
		return extents, true
	}
	if f := find(u.old, path); f != nil && f.Kind == tree.Regular {
		return f.Extents, true
	}
	return nil, false
}

// readFile reads a frameFile with its holes and data, and returns the kind of the next frame.
func (u *update) readFile(ctx context.Context, r *frameReader, w *fileWriter, progress func(int64)) (kind byte, err error) {
	path, size, fresh := r.Path(), r.Size("size"), r.Uint("a flag", 1) == 1
	if r.Err != nil {
		return 0, r.Err
	}
	var kept, holes, added []tree.Extent
	if !fresh {
		var ok bool
		if kept, ok = u.content(path); !ok {
			return 0, fmt.Errorf("changes of %q arrived, but the copy has no such file", path)
		}
	}
	err = w.open(path, size, fresh)
	for err == nil {
		if ctx.Err() != nil {
			return 0, context.Cause(ctx)
		}
		switch kind, err = r.next(); {
		case err != nil:
		case kind == frameHole:
			hole := tree.Range{Offset: r.Size("offset"), Length: r.Size("length")}
			if holes, err = extend(holes, []tree.Extent{{Range: hole}}); err == nil {
				err = errors.Join(r.Err, within(hole, size))
			}
			if err == nil {
				err = w.punch(hole)
			}
		case kind == frameData:
			if added, err = u.readData(r, w, added, size); progress != nil {
				progress(u.stats.Sent)
			}
		default:
			untouched := tree.Subtract(tree.Subtract([]tree.Range{{Length: size}}, tree.Ranges(holes)), tree.Ranges(added))
			u.written[path] = tree.Merge(tree.Within(kept, untouched), added)
			return kind, nil
		}
	}
	return 0, fmt.Errorf("at %q: %w", path, err)
}

func (u *update) readData(r *frameReader, w *fileWriter, added []tree.Extent, size int64) ([]tree.Extent, error) {
	extents, data, err := r.blocks()
	if err != nil {
		return nil, err
	}
	added, err = extend(added, extents)
	if err = errors.Join(err, within(extents[len(extents)-1].Range, size)); err != nil {
		return nil, err
	}
	u.stats.Sent += int64(len(data))
	return added, w.write(data, extents[0].Offset)
}

func within(r tree.Range, size int64) error {
	if r.Length == 0 || r.End() > size {
		return fmt.Errorf("%d bytes at %d are not in a file of %d bytes", r.Length, r.Offset, size)
	}
	return nil
}

// finish reads a frameEnd, and checks the new tree as a whole.
func (u *update) finish(r *frameReader) error {
	for path, extents := range u.written { // content can change while the entry does not
		if f := find(u.files, path); f != nil && f.Kind == tree.Regular {
			f.Extents = extents
		}
	}
	sum := r.number()
	u.stats.Pause = time.Duration(r.Size("pause"))
	u.maySkip = len(r.Rest) > 0 && r.number() == 1
	u.stats.Files, u.stats.Bytes = size(u.files)
	if err := errors.Join(r.Err, checkTree(u.files), u.checkRenames()); err != nil {
		return err
	}
	if len(u.files) == 0 || sum != digest(u.files) {
		return errors.New("the changes do not lead to the tree that the sender has")
	}
	return nil
}
