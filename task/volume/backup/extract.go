package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"sync"
	"time"

	"shoal/task/volume/tree"
)

// Extracted says what Extract wrote, and counts the entries of which it could not keep something.
type Extracted struct {
	Snapshot Snapshot
	Stats    Stats
	Files    int // entries of all kinds that were written

	Owners  int // these belong to the calling user instead, and have no setuid or setgid bit
	Modes   int // the file system refused their permissions or times
	Xattrs  int // these do not have all their extended attributes
	Links   int // links that the file system refused
	Special int // devices, sockets and named pipes, which are never created
}

// Extract writes files of a snapshot into a directory that is empty or does not exist. Unlike Restore,
// it works for every user and on every system, and keeps only as much metadata as it can. After an
// error, the directory is empty again.
func (r *Repository) Extract(ctx context.Context, id, dir string, o ReadOptions) (Extracted, error) {
	// The files may be secret, and the directory above them keeps other users out.
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return Extracted{}, err
	}
	if err := checkEmpty(dir); err != nil {
		return Extracted{}, err
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return Extracted{}, err
	}
	defer root.Close()
	w := &extractor{root: root, created: map[string]bool{}}
	var files []tree.File
	w.done.Snapshot, files, w.done.Stats, err = r.read(ctx, id, o, w.write)
	if err == nil {
		files, err = setAside(dir, files, w.done.Stats.Damage.Files)
	}
	if err == nil {
		err = w.finish(ctx, files)
	}
	if err != nil {
		return Extracted{}, errors.Join(err, w.discard())
	}
	return w.done, nil
}

func checkEmpty(dir string) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer f.Close()
	names, err := f.Readdirnames(1)
	if err == io.EOF {
		return nil
	} else if err != nil {
		return err
	}
	return fmt.Errorf("%s contains %q: restore into an empty directory", dir, names[0])
}

// extractor writes data first, and links and metadata at the end.
type extractor struct {
	root *os.Root
	done Extracted

	mu      sync.Mutex
	created map[string]bool
}

func (w *extractor) write(p piece, data []byte) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	f, err := w.open(p.file.Path, !w.created[p.file.Path])
	if err != nil {
		return err
	}
	w.created[p.file.Path] = true
	_, err = f.WriteAt(data, p.extent.Offset)
	return cmp.Or(err, f.Close())
}

// open opens a file for writing. A new file must not exist: on a file system that ignores case, two
// files of the volume would otherwise be mixed into one.
func (w *extractor) open(name string, isNew bool) (*os.File, error) {
	if !isNew {
		return w.root.OpenFile(name, os.O_WRONLY, 0)
	}
	if err := w.root.MkdirAll(tree.Parent(name), 0o700); err != nil {
		return nil, err
	}
	return w.root.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
}

// finish creates the entries that have no data, and sets all metadata.
func (w *extractor) finish(ctx context.Context, files []tree.File) error {
	files = slices.DeleteFunc(files, func(f tree.File) bool { return f.Path == tree.Root })
	for i := range files {
		if err := cmp.Or(context.Cause(ctx), w.create(&files[i])); err != nil {
			return err
		}
	}
	// A directory comes after its content, because its permissions may forbid further changes.
	for _, f := range slices.Backward(files) {
		if f.Kind == tree.Regular || f.Kind == tree.Directory {
			w.setMetadata(&f.Entry)
		}
	}
	return nil
}

func (w *extractor) create(f *tree.File) error {
	if err := w.root.MkdirAll(tree.Parent(f.Path), 0o700); err != nil {
		return err
	}
	switch f.Kind {
	case tree.Directory:
		w.done.Files++
		return w.root.MkdirAll(f.Path, 0o700)
	case tree.Regular:
		file, err := w.open(f.Path, len(f.Extents) == 0)
		if err != nil {
			return err
		}
		w.done.Files++
		return errors.Join(file.Truncate(f.Size), file.Close())
	case tree.Symlink, tree.Hardlink:
		w.link(&f.Entry)
	default:
		w.done.Special++
	}
	return nil
}

func (w *extractor) link(e *tree.Entry) {
	link := w.root.Link
	if e.Kind == tree.Symlink {
		link = w.root.Symlink
	}
	if link(e.Target, e.Path) != nil {
		w.done.Links++
		return
	}
	w.done.Files++
	if e.Kind != tree.Symlink {
		return
	}
	if w.root.Lchown(e.Path, int(e.UID), int(e.GID)) != nil {
		w.done.Owners++
	}
	if setLinkTime(w.root, e) != nil {
		w.done.Modes++
	}
}

// setMetadata sets the owner first, because a new owner clears capabilities and the setuid bit.
func (w *extractor) setMetadata(e *tree.Entry) {
	mode := fileMode(e)
	if w.root.Lchown(e.Path, int(e.UID), int(e.GID)) != nil {
		w.done.Owners++
		mode &^= fs.ModeSetuid | fs.ModeSetgid
	}
	if len(e.Xattrs) > 0 && setXattrs(w.root, e) != nil {
		w.done.Xattrs++
	}
	timeErr := w.root.Chtimes(e.Path, time.Time{}, time.Unix(0, e.Mtime))
	modeErr := w.root.Chmod(e.Path, mode)
	if timeErr != nil || modeErr != nil {
		w.done.Modes++
	}
}

// discard removes what was written, so that no incomplete file is taken for a whole one.
func (w *extractor) discard() error {
	entries, err := os.ReadDir(w.root.Name())
	for _, e := range entries {
		err = cmp.Or(err, w.root.RemoveAll(e.Name()))
	}
	return err
}

// fileMode returns the permissions of an entry in Go's form.
func fileMode(e *tree.Entry) fs.FileMode {
	mode := fs.FileMode(e.Mode) & fs.ModePerm
	for bit, flag := range map[uint32]fs.FileMode{0o4000: fs.ModeSetuid, 0o2000: fs.ModeSetgid, 0o1000: fs.ModeSticky} {
		if e.Mode&bit != 0 {
			mode |= flag
		}
	}
	return mode
}
