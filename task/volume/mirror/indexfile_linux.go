package mirror

import (
	"bufio"
	"errors"
	"io"
	"io/fs"
	"os"

	"github.com/shoal-cluster/shoal/cluster/lib/atomicfile"
	"github.com/shoal-cluster/shoal/task/volume/tree"
)

// The stored index can have an appendix: for each later commit, the changed and removed entries, and a frameEnd.

// indexEdit is a change of the index. A file without a kind removes its path.
type indexEdit struct {
	file  *tree.File
	local tree.Stamp
}

func (x *index) edit(edits []indexEdit) {
	for _, e := range edits {
		x.room -= 1 + len(e.file.Extents)
		if e.file.Kind == 0 {
			x.files.Remove(e.file.Path)
		} else {
			x.files.Put(e.file, e.local)
		}
	}
}

// readStoredIndex reads an index with the complete commits of its appendix. The result has no room, so that nothing is ever
// appended to a commit that a crash has cut off.
func readStoredIndex(file *os.File) (index, error) {
	r, err := newFrameReader(file)
	if err != nil {
		return index{}, err
	}
	x, err := r.index()
	if err != nil {
		return index{}, err
	}
	hasAppendix := false
	for err == nil {
		var edits []indexEdit
		err = r.indexEntries(func(f *tree.File, local tree.Stamp) error {
			edits = append(edits, indexEdit{f, local})
			return nil
		})
		if err == nil {
			x.edit(edits)
			x.version = r.String("the version's length", maxVersion)
			x.sum = r.sum
			hasAppendix = true
		}
	}
	if errors.As(err, new(*fs.PathError)) {
		return index{}, err
	}
	if hasAppendix {
		return x, file.Sync() // A daemon that was killed may not have synced the last commit, whose journal is removed next.
	}
	return x, nil
}

// saveUpdate records an update that is applied and synced to disk. local has the stamps of u.files.
func (r *Replica) saveUpdate(u *update, local []tree.Stamp, version string) error {
	var edits []indexEdit
	for i := range u.old {
		if path := u.old[i].Path; find(u.files, path) == nil {
			edits = append(edits, indexEdit{file: &tree.File{Entry: tree.Entry{Path: path}}})
		}
	}
	for i := range u.files {
		edits = append(edits, indexEdit{&u.files[i], local[i]})
	}
	x := r.index
	r.index = index{} // The edits change memory that both share.
	x.files = u.base
	x.warnings = u.skipped.List()
	x.edit(edits)
	if !u.isIncremental || x.room < 0 {
		return r.save(x, version)
	}
	return r.appendToIndex(x, edits, version)
}

func (r *Replica) appendToIndex(x index, edits []indexEdit, version string) error {
	r.step()
	file, err := os.OpenFile(r.path(indexName), os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	w := &frameWriter{Writer: bufio.NewWriterSize(file, bufferSize), sum: x.sum}
	for _, e := range edits {
		if e.file.Kind == 0 {
			w.frame(frameRemove, tree.AppendString(w.body, e.file.Path))
		} else {
			w.indexEntry(e.file, e.file.Stamp, e.local)
		}
	}
	x.version = version
	x.sum, err = w.endIndex(&x)
	if err := errors.Join(err, file.Sync(), file.Close()); err != nil {
		return err
	}
	r.setIndex(x)
	return nil
}

// save writes the whole index, which gives the tree a version. The tree must already be synced to disk.
func (r *Replica) save(x index, version string) error {
	r.step()
	x.version = version
	x.room = x.files.Totals().Entries + x.files.Totals().Extents
	err := atomicfile.WriteWith(r.path(indexName), 0o600, func(w io.Writer) (err error) {
		x.sum, err = x.write(w, true)
		return err
	})
	if err == nil {
		r.setIndex(x)
	}
	return err
}

// IsCurrent reports whether the replica has a version, and can be used for another round instead of calling Open again.
func (r *Replica) IsCurrent() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	root, err := r.rootStamp()
	_, storedRoot := r.index.files.Get(tree.Root)
	return err == nil && r.failed == nil && r.index.version != "" && root.Matches(storedRoot) && r.indexStamp.Matches(r.stampOfIndex())
}

// stampOfIndex returns the stamp of the index file, or zero if that is not available.
func (r *Replica) stampOfIndex() tree.Stamp {
	dir, err := tree.Open(r.dir)
	if err != nil {
		return tree.Stamp{}
	}
	defer func() { _ = dir.Close() }()
	stamp, _ := dir.Stamp(indexName)
	return stamp
}
