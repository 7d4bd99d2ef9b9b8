package target

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"sync/atomic"
	"syscall"
)

var errNoDirectory = errors.New("the directory does not exist: create or mount it")

// directory is a backup target in a local directory. It keeps the directory open, so that neither symbolic
// links nor an unmount can redirect writes to another place.
type directory struct {
	files
	path string
	root atomic.Pointer[os.Root] // atomic, because an abandoned open call may set it at any time
}

func (d *directory) open(context.Context) error {
	root, err := os.OpenRoot(d.path)
	if errors.Is(err, fs.ErrNotExist) {
		return errNoDirectory
	}
	d.root.Store(root)
	d.files = files{localFS{root}}
	return err
}

func (d *directory) close() error {
	if root := d.root.Load(); root != nil {
		return root.Close()
	}
	return nil
}

type localFS struct{ *os.Root }

func (l localFS) mkdir(name string) error { return l.Mkdir(name, 0o700) }

func (l localFS) openFile(name string, flags int) (file, error) {
	return l.OpenFile(name, flags, 0o600)
}

func (l localFS) readDir(name string) ([]fs.FileInfo, error) {
	f, err := l.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return f.Readdir(0)
}

func (l localFS) syncDir(name string) error {
	f, err := l.Open(name)
	if err != nil {
		return err
	}
	defer f.Close()
	// SMB and some FUSE file systems cannot sync directories.
	if err := f.Sync(); !errors.Is(err, syscall.EINVAL) && !errors.Is(err, errors.ErrUnsupported) {
		return err
	}
	return nil
}
