package mirror

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/task/volume/tree"
)

// update holds the changes that the sender's response makes to a replica.
type update struct {
	base tree.Catalog // all files of the replica
	// old and files are the part of the tree that the update affects, before and after it. Each is a valid tree; see selectAffected.
	old, files []tree.File
	local      []tree.Stamp // the stamps that the files of old have in the replica
	// isIncremental is set if the sender repeats its transfers, so that none should take time for the unchanged files.
	isIncremental bool
	// the extents of the files that the response wrote to, including files that were later removed
	written map[string][]tree.Extent
	changed []string          // paths that are new, were removed, or have changed metadata
	renamed map[string]string // maps old names to new names; the new names are also in written
	stats   Stats
	// maySkip is true if extended attributes that the replica cannot store are skipped instead of causing an
	// error; see SendOptions.SkipUnsupported.
	maySkip bool
	skipped tree.Warnings // what was skipped while applying the update
}

// readUpdate reads and validates the sender's response, and passes file content on to w.
func readUpdate(ctx context.Context, r *frameReader, base tree.Catalog, w *fileWriter) (u *update, err error) {
	defer func() { err = errors.Join(err, w.close()) }()
	u = &update{base: base, renamed: map[string]string{}, written: map[string][]tree.Extent{}}
	kind, err := r.next()
	for err == nil && (kind == frameFile || kind == frameRename) {
		if kind == frameFile {
			kind, err = u.readFile(ctx, r, w)
		} else {
			kind, err = u.readRename(r, w)
		}
	}
	var edits []tree.File
	for ; err == nil && kind != frameEnd; kind, err = r.next() {
		f, err := r.edit(kind)
		if err != nil {
			return nil, err
		}
		edits = append(edits, f)
	}
	if err != nil {
		return nil, err
	}
	u.stats.Edits = len(edits)
	u.selectAffected(edits)
	if err := u.merge(edits); err != nil {
		return nil, err
	}
	return u, u.finish(r)
}

// selectAffected sets u.old to the files that the response names, with all their hard links and parent directories, and with
// the contents of directories that it replaces. The update can be checked and applied without looking at any other file.
func (u *update) selectAffected(edits []tree.File) {
	if u.base.Totals().Entries == 0 {
		return
	}
	affected := map[string]bool{}
	var add func(paths ...string)
	add = func(paths ...string) {
		for _, path := range paths {
			if !affected[path] {
				affected[path] = true
				add(tree.Parent(path))
				add(u.base.Linked(path)...)
			}
		}
	}
	add(tree.Root)
	replaced := "/" // The paths with this prefix are added already. A deep tree must not be listed once for each level.
	for i := range edits {
		f := &edits[i]
		add(f.Path)
		if f.Kind != tree.Directory && !strings.HasPrefix(f.Path, replaced) {
			replaced = f.Path + "/"
			add(u.base.Below(f.Path)...)
		}
		if f.Kind == tree.Hardlink {
			add(f.Target)
		}
	}
	for path := range u.written {
		add(path)
		add(u.base.Below(path)...)
	}
	for from := range u.renamed {
		add(from)
	}
	for _, path := range slices.SortedFunc(maps.Keys(affected), tree.ComparePaths) {
		if f, local := u.base.Get(path); f != nil {
			u.old = append(u.old, *f)
			u.local = append(u.local, local)
		}
	}
}

// merge sets u.files to the result of the edits. An edit without a kind removes its path.
func (u *update) merge(edits []tree.File) error {
	old := u.old
	u.files = make([]tree.File, 0, max(len(old), len(edits)))
	for _, f := range edits {
		for ; len(old) > 0 && tree.ComparePaths(old[0].Path, f.Path) < 0; old = old[1:] {
			u.files = append(u.files, old[0])
		}
		if len(old) == 0 || !old[0].Equal(&f.Entry) {
			u.changed = append(u.changed, f.Path)
		}
		if len(old) > 0 && old[0].Path == f.Path {
			old = old[1:]
		}
		if f.Kind != 0 {
			var ok bool
			if f.Kind == tree.Regular {
				if f.Extents, ok = u.content(f.Path); !ok {
					return fmt.Errorf("the content of %q is missing", f.Path)
				}
			}
			u.files = append(u.files, f)
		}
	}
	u.files = append(u.files, old...)
	return nil
}

// content returns the extents that a file has after the part of the response that has been read so far.
func (u *update) content(path string) ([]tree.Extent, bool) {
	if extents, ok := u.written[path]; ok {
		return extents, true
	}
	if f, _ := u.base.Get(path); f != nil && f.Kind == tree.Regular {
		return f.Extents, true
	}
	return nil, false
}

// readFile reads a frameFile with its holes and data, and returns the kind of the next frame.
func (u *update) readFile(ctx context.Context, r *frameReader, w *fileWriter) (kind byte, err error) {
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
		case kind == frameData || kind == frameCompressed:
			added, err = u.readData(r, kind, w, added, size)
		default:
			untouched := tree.Subtract(tree.Subtract([]tree.Range{{Length: size}}, tree.Ranges(holes)), tree.Ranges(added))
			u.written[path] = tree.Merge(tree.Within(kept, untouched), added)
			return kind, nil
		}
	}
	return 0, fmt.Errorf("at %q: %w", path, err)
}

func (u *update) readData(r *frameReader, kind byte, w *fileWriter, added []tree.Extent, size int64) ([]tree.Extent, error) {
	extents, data, err := r.blocks(kind)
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
	u.maySkip = r.optionalFlag()
	u.isIncremental = r.optionalFlag()
	totals := u.base.Totals()
	for i := range u.old {
		totals.Subtract(&u.old[i])
	}
	for i := range u.files {
		totals.Add(&u.files[i])
	}
	u.stats.Files, u.stats.Bytes = size(totals)
	if err := errors.Join(r.Err, checkTree(u.files), u.checkRenames()); err != nil {
		return err
	}
	want := totals.Sum
	if !u.isIncremental {
		want = digest(&u.base, u.old, u.files)
	}
	if len(u.files) == 0 || sum != want {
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
	f, _ := u.base.Get(from)
	existing, _ := u.base.Get(to)
	_, taken := u.written[to]
	if f == nil || f.Kind != tree.Regular || len(u.base.Linked(from)) > 0 || u.renamed[from] != "" ||
		taken || existing != nil || tree.Parent(from) != tree.Parent(to) {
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
