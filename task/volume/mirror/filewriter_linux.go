package mirror

import (
	"io/fs"
	"os"

	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/task/volume/tree"
)

// writebackSize is the number of bytes that are written to a file before the kernel is asked to start
// flushing them to disk. The final sync then has little left to do.
const writebackSize = 8 << 20

// fileWriter writes the contents of files, one file at a time. The zero value discards all content.
type fileWriter struct {
	dir   *tree.Dir
	want  func(path string) bool
	step  func()
	file  *os.File // nil while the content of the current file is being discarded
	dirty int
}

func (w *fileWriter) open(path string, size int64, fresh bool) (err error) {
	if err := w.close(); err != nil || w.dir == nil || !w.want(path) {
		return err
	}
	w.step()
	if fresh { // create a new inode, because the old inode may have other hard links
		w.file, err = w.dir.Create(path)
		return err
	}
	if w.file, err = w.dir.Update(path); err != nil {
		return err
	}
	return w.file.Truncate(size)
}

func (w *fileWriter) rename(from, to string) error {
	if w.dir == nil {
		return nil
	}
	w.step()
	return w.dir.Rename(from, to)
}

func (w *fileWriter) write(data []byte, offset int64) error {
	if w.file == nil {
		return nil
	}
	w.step()
	_, err := w.file.WriteAt(data, offset)
	if w.dirty += len(data); w.dirty >= writebackSize {
		w.dirty = 0
		_ = unix.SyncFileRange(int(w.file.Fd()), 0, 0, unix.SYNC_FILE_RANGE_WRITE) // the final sync reports any write errors
	}
	return err
}

func (w *fileWriter) punch(hole tree.Range) error {
	if w.file == nil {
		return nil
	}
	err := unix.Fallocate(int(w.file.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, hole.Offset, hole.Length)
	if err == unix.EOPNOTSUPP {
		zeros := make([]byte, min(hole.Length, maxData))
		for err = nil; err == nil && hole.Length > 0; hole.Offset, hole.Length = hole.Offset+maxData, hole.Length-maxData {
			err = w.write(zeros[:min(hole.Length, maxData)], hole.Offset)
		}
	} else if err != nil {
		err = &fs.PathError{Op: "punch a hole into", Path: w.file.Name(), Err: err}
	}
	return err
}

func (w *fileWriter) close() error {
	if w.file == nil {
		return nil
	}
	err := w.file.Close()
	w.file, w.dirty = nil, 0
	return err
}

// appender is an io.Writer that appends to the current file of a fileWriter.
type appender struct {
	fileWriter
	end int64
}

func (a *appender) Write(data []byte) (int, error) {
	if err := a.write(data, a.end); err != nil {
		return 0, err
	}
	a.end += int64(len(data))
	return len(data), nil
}
