package mirror

import (
	"context"
	"errors"
	"fmt"
	"time"

	"shoal/task/volume/tree"
)

// update holds the changes that the sender's response makes to a replica.
type update struct {
	old   []tree.File
	files []tree.File // the new tree
	// the extents of the files that the response wrote to, including files that were later removed
	written map[string][]tree.Extent
	changed []string          // paths that are new, were removed, or have changed metadata
	renamed map[string]string // maps old names to new names; the new names are also in written
	linked  map[string]bool   // the old files that have hard links; set at the first rename
	stats   Stats
	// maySkip is true if extended attributes that the replica cannot store are skipped instead of causing an
	// error; see SendOptions.SkipUnsupported.
	maySkip bool
	skipped tree.Warnings // what was skipped while applying the update
}

// readUpdate reads and validates the sender's response, and passes file content on to w.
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

// content returns the extents that a file has after the part of the response that has been read so far.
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

// finish reads a frameEnd, and validates the complete new tree.
func (u *update) finish(r *frameReader) error {
	for path, extents := range u.written { // a file's content can change even if its entry does not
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
		return errors.New("applying the changes did not produce the same files as on the sending node")
	}
	return nil
}

// readRename reads a frameRename, and returns the kind of the next frame. It is safe to repeat the rename
// when the journal is replayed, because the old name is not in the new tree, and the new name is not in the
// old tree.
func (u *update) readRename(r *frameReader, w *fileWriter) (byte, error) {
	from, to := r.Path(), r.Path()
	if r.Err != nil {
		return 0, r.Err
	}
	if u.renamed == nil {
		u.renamed, u.linked = map[string]string{}, tree.LinkTargets(u.old)
	}
	f := find(u.old, from)
	_, taken := u.written[to]
	if f == nil || f.Kind != tree.Regular || u.linked[from] || u.renamed[from] != "" ||
		taken || find(u.old, to) != nil || tree.Parent(from) != tree.Parent(to) {
		return 0, fmt.Errorf("%q cannot be renamed to %q", from, to)
	}
	u.renamed[from], u.written[to] = to, f.Extents
	if err := w.rename(from, to); err != nil {
		return 0, err
	}
	return r.next()
}

// checkRenames returns an error unless each renamed file is in the new tree under its new name, and nothing
// has its old name.
func (u *update) checkRenames() error {
	for from, to := range u.renamed {
		_, written := u.written[from]
		if f := find(u.files, to); written || find(u.files, from) != nil || f == nil || f.Kind != tree.Regular {
			return fmt.Errorf("the rename of %q to %q is undone by a later change", from, to)
		}
	}
	return nil
}
