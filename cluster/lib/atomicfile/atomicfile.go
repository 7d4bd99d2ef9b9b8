// Package atomicfile replaces files atomically: after a crash at any moment, a file has
// either its old or its new content.
package atomicfile

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
)

// Write replaces the content of the file at path. It returns once the new content is on
// disk.
func Write(path string, data []byte, perm fs.FileMode) error {
	return WriteWith(path, perm, func(w io.Writer) error {
		_, err := w.Write(data)
		return err
	})
}

// WriteWith is like Write, but the write function streams the new content. If that function fails, the file
// is unchanged.
func WriteWith(path string, perm fs.FileMode, write func(io.Writer) error) (err error) {
	dir := filepath.Dir(path)
	f, err := os.CreateTemp(dir, "."+filepath.Base(path)+".*")
	if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			// The error is ignored, because the temporary file was already renamed if only the directory sync failed.
			_ = os.Remove(f.Name())
		}
	}()
	err = write(f)
	if err == nil {
		err = f.Chmod(perm)
	}
	if err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return err
	}
	if err := os.Rename(f.Name(), path); err != nil {
		return err
	}
	return SyncDir(dir)
}

// SyncDir flushes a directory to disk (fsync). Call it after a file in the directory was created, replaced or
// removed.
func SyncDir(path string) error {
	if runtime.GOOS == "windows" {
		return nil // Windows refuses to flush a handle that is not open for writing.
	}
	d, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}
