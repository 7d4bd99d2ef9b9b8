package target

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
)

// fileSystem is the common interface of a local directory and a directory on an SSH host.
type fileSystem interface {
	Stat(name string) (fs.FileInfo, error)
	Rename(from, to string) error
	Remove(name string) error
	mkdir(name string) error
	openFile(name string, flags int) (file, error)
	readDir(name string) ([]fs.FileInfo, error)
	syncDir(name string) error
}

type file interface {
	io.ReaderAt
	io.ReaderFrom
	io.Closer
	Stat() (fs.FileInfo, error)
	Sync() error
}

// files is a backend that stores each object in a file.
type files struct{ fileSystem }

func (s files) put(ctx context.Context, name string, data []byte) error {
	const flags = os.O_WRONLY | os.O_CREATE | os.O_EXCL
	dir := path.Dir(name)
	temp := path.Join(dir, "."+path.Base(name)+"."+rand.Text())
	f, err := s.openFile(temp, flags)
	if errors.Is(err, fs.ErrNotExist) {
		if err = s.mkdirAll(dir); err == nil {
			f, err = s.openFile(temp, flags)
		}
	}
	if err != nil {
		return err
	}
	// A LimitedReader tells the SFTP client the size, which it needs to send without waiting for replies.
	if _, err = f.ReadFrom(io.LimitReader(limited{ctx, bytes.NewReader(data)}, int64(len(data)))); err == nil {
		err = f.Sync()
	}
	if closeErr := f.Close(); err == nil {
		err = closeErr
	}
	if err == nil {
		err = s.Rename(temp, name)
	}
	if err != nil {
		_ = s.Remove(temp) // if the temporary file remains, List shows it
		return err
	}
	return s.syncDir(dir)
}

// mkdirAll creates a directory and its parents and syncs them to disk. It never creates the target's root directory.
func (s files) mkdirAll(dir string) error {
	if _, err := s.Stat(dir); dir == "." || !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := s.mkdirAll(path.Dir(dir)); err != nil {
		return err
	}
	if err := s.mkdir(dir); err != nil {
		// A concurrent call may have created the directory, and SFTP has no specific error for that case.
		if _, statErr := s.Stat(dir); statErr != nil {
			return err
		}
	}
	return s.syncDir(path.Dir(dir))
}

func (s files) get(ctx context.Context, name string, offset, length int64) ([]byte, error) {
	f, err := s.openFile(name, os.O_RDONLY)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	length = max(0, min(length, info.Size()-offset))
	return readFull(ctx, io.NewSectionReader(f, offset, length), length)
}

func (s files) list(_ context.Context, folder string) ([]Object, error) {
	infos, err := s.readDir(folder)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	objects := make([]Object, len(infos))
	for i, info := range infos {
		objects[i] = Object{Name: info.Name(), Size: info.Size(), Modified: info.ModTime()}
		if info.IsDir() {
			objects[i] = Object{Name: info.Name() + "/"}
		}
	}
	return objects, err
}

func (s files) delete(_ context.Context, name string) error {
	err := s.Remove(name)
	if err == nil {
		// Sync the directory, because callers rely on the order of removals even after a power failure.
		err = s.syncDir(path.Dir(name))
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
