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

	"github.com/shoal-cluster/shoal/task/volume/tree"
)

// Extracted reports what Extract wrote, and counts the entries that could not be restored completely.
type Extracted struct {
	Snapshot Snapshot
	Stats    Stats
	Files    int // Files is the number of files, directories and other entries that were written.

	// number of entries that are owned by the calling user instead of their original owner, and have no
	// setuid or setgid bit
	Owners  int
	Modes   int // number of entries whose permissions or timestamps the file system rejected
	Xattrs  int // number of entries that did not get all their extended attributes
	Links   int // number of links that the file system refused to create
	Special int // number of devices, sockets and named pipes, which Extract never creates
}

// Extract writes the files of a snapshot into a directory that is empty or does not exist. Unlike Restore,
// Extract works for any user and on any operating system, and preserves only as much metadata as it can.
// After an error, the directory is left empty.
func (r *Repository) Extract(ctx context.Context, id, dir string, o ReadOptions) (Extracted, error) {
	// The extracted files may be confidential, so their parent directory denies access to other users.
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

// extractor writes the files of a snapshot to a directory. It writes file data first, and creates links and
// sets metadata at the end.
type extractor struct {
	root *os.Root
	done Extracted

	mu      sync.Mutex
	created map[string]bool
}

func (w *extractor) write(p fileExtent, data []byte) error {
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

// open opens a file for writing. If isNew is set, the file must not exist yet. Otherwise, on a
// case-insensitive file system, two different files of the volume could be merged into one file.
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
	// Set the metadata of a directory after the metadata of its contents, because the directory's permissions
	// may forbid further changes.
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

// setMetadata applies the metadata of an entry to the extracted file. It sets the owner first, because
// changing the owner clears file capabilities and the setuid bit.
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

// discard removes everything that was extracted, so that an incomplete file cannot be mistaken for a complete file.
func (w *extractor) discard() error {
	entries, err := os.ReadDir(w.root.Name())
	for _, e := range entries {
		err = cmp.Or(err, w.root.RemoveAll(e.Name()))
	}
	return err
}

// fileMode converts the Unix permission bits of an entry to an fs.FileMode.
func fileMode(e *tree.Entry) fs.FileMode {
	mode := fs.FileMode(e.Mode) & fs.ModePerm
	for bit, flag := range map[uint32]fs.FileMode{0o4000: fs.ModeSetuid, 0o2000: fs.ModeSetgid, 0o1000: fs.ModeSticky} {
		if e.Mode&bit != 0 {
			mode |= flag
		}
	}
	return mode
}
