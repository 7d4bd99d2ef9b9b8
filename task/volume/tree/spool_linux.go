package tree

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"

	"golang.org/x/sys/unix"
)

const (
	minClone   = 1 << 20  // For smaller files, comparing the data is faster than flushing and cloning the file.
	cloneAlign = 64 << 10 // a multiple of the block size of the file systems that support reflinks
)

// spool is temporary storage that holds changed file data until the containers that use the volume are
// unpaused. The spool is a single unnamed file, so it needs only one file descriptor for any number of files,
// and a crash leaves nothing on disk.
type spool struct {
	file *os.File
	end  int64
}

func newSpool(dir string) (*spool, error) {
	dir = cmp.Or(dir, os.TempDir())
	f, err := os.OpenFile(dir, os.O_RDWR|unix.O_TMPFILE, 0o600)
	if err != nil { // Not every file system supports O_TMPFILE.
		if f, err = os.CreateTemp(dir, "spool"); err != nil {
			return nil, fmt.Errorf("create a spool file: %w", err)
		}
		_ = os.Remove(f.Name()) // The spool file still works if it cannot be unlinked.
	}
	return &spool{file: f}, nil
}

// clone makes a reflink (copy-on-write clone) of c's file in the spool file, and makes c read from the clone.
// It returns false if the file is too small or the file system cannot clone it.
func (s *spool) clone(c *Content) bool {
	at := (s.end + cloneAlign - 1) / cloneAlign * cloneAlign
	if c.Size < minClone || unix.IoctlFileCloneRange(int(s.file.Fd()), &unix.FileCloneRange{Src_fd: int64(c.source.Fd()), Dest_offset: uint64(at)}) != nil {
		return false
	}
	c.source, c.base, s.end = s.file, at, at+c.Size
	return true
}

// copy copies the changed ranges of c's file into the spool file, and makes c read from the copy.
func (s *spool) copy(ctx context.Context, c *Content) error {
	buf := getBuffer(readSize)
	defer buffers.Put(buf)
	starts := make([]int64, len(c.Changed))
	for i, r := range c.Changed {
		starts[i] = s.end
		for data, end := c.Open(i), s.end+r.Length; s.end < end; {
			part := (*buf)[:min(end-s.end, readSize)]
			if _, err := io.ReadFull(data, part); err != nil || ctx.Err() != nil {
				return cmp.Or(err, context.Cause(ctx))
			}
			if _, err := s.file.WriteAt(part, s.end); err != nil {
				return fmt.Errorf("spool: %w", err)
			}
			s.end += int64(len(part))
		}
	}
	c.source, c.spooled = s.file, starts
	return nil
}
