package backup

import (
	"cmp"
	"context"
	"os"
	"slices"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/task/volume/tree"
)

// Restore writes a snapshot into an empty directory, and returns once the data is synced to disk. All data is
// verified before it is written. After an error, the caller must discard the directory.
func (r *Repository) Restore(ctx context.Context, id, dir string, o ReadOptions) (Snapshot, Stats, error) {
	if err := checkEmpty(dir); err != nil {
		return Snapshot{}, Stats{}, err
	}
	d, err := tree.Open(dir)
	if err != nil {
		return Snapshot{}, Stats{}, err
	}
	defer d.Close()
	w := &treeWriter{dir: d, created: map[*tree.File]bool{}}
	s, files, stats, err := r.read(ctx, id, o, w.write)
	err = cmp.Or(err, w.closeFile())
	if err == nil {
		files, err = setAside(dir, files, stats.Damage.Files)
	}
	if err == nil {
		err = w.finish(ctx, files)
	}
	return s, stats, err
}

// treeWriter writes restored file data in the order in which it is stored in the packs, so that each chunk is
// downloaded only once. File metadata is set at the end.
type treeWriter struct {
	mu      sync.Mutex
	dir     *tree.Dir
	created map[*tree.File]bool
	current *tree.File // the file that was written last; it stays open because the next extent usually belongs to the same file
	file    *os.File
}

func (w *treeWriter) write(p fileExtent, data []byte) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if err := w.open(p.file); err != nil {
		return err
	}
	if _, err := w.file.WriteAt(data, p.extent.Offset); err != nil {
		return err
	}
	if len(data) >= minChunk { // start writing to disk during the download, so that the final sync has less to do
		_ = unix.SyncFileRange(int(w.file.Fd()), p.extent.Offset, p.extent.Length, unix.SYNC_FILE_RANGE_WRITE)
	}
	return nil
}

func (w *treeWriter) open(f *tree.File) (err error) {
	if w.current == f {
		return nil
	}
	if err := w.closeFile(); err != nil {
		return err
	}
	if w.created[f] {
		w.file, err = w.dir.Update(f.Path)
	} else {
		w.file, err = w.dir.Create(f.Path)
	}
	if err == nil {
		w.current, w.created[f] = f, true
	}
	return err
}

func (w *treeWriter) closeFile() error {
	if w.current == nil {
		return nil
	}
	w.current = nil
	return w.file.Close()
}

func (w *treeWriter) createEmpty(path string) error {
	f, err := w.dir.Create(path)
	if err != nil {
		return err
	}
	return f.Close()
}

// finish creates the entries that have no data, sets all metadata, and syncs everything to disk.
func (w *treeWriter) finish(ctx context.Context, files []tree.File) error {
	for i := range files {
		f, err := &files[i], context.Cause(ctx)
		if err == nil && f.Kind == tree.Regular && len(f.Extents) == 0 {
			err = w.createEmpty(f.Path)
		}
		if err == nil && f.Kind != tree.Directory {
			err = w.dir.Put(&f.Entry)
		}
		if err != nil {
			return err
		}
	}
	for _, f := range slices.Backward(files) {
		if f.Kind != tree.Directory {
			continue
		}
		if err := w.dir.Put(&f.Entry); err != nil {
			return err
		}
	}
	return w.dir.SyncAll()
}
