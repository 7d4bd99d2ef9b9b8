package tree

import (
	"context"
	"errors"
	"io"
	"os"

	"golang.org/x/sys/unix"
)

// copyStep is how many bytes are copied between two checks for cancellation.
const copyStep = 64 << 20

// CopyTo copies the extents of a regular file to the same path in another tree. The kernel uses reflinks if it can.
// The caller sets the size and the metadata with Put.
func (d *Dir) CopyTo(ctx context.Context, to *Dir, f *File) error {
	h, err := d.openHandle(f.Path)
	if err != nil {
		return d.fail("open", f.Path, err)
	}
	defer h.close()
	fd, err := h.open(unix.O_RDONLY)
	if err != nil {
		return d.fail("open", f.Path, err)
	}
	in := os.NewFile(uintptr(fd), f.Path)
	defer in.Close()
	out, err := to.Create(f.Path)
	if err != nil {
		return err
	}
	return d.fail("copy", f.Path, errors.Join(copyRanges(ctx, out, in, Ranges(f.Extents)), out.Close()))
}

func copyRanges(ctx context.Context, out, in *os.File, ranges []Range) error {
	for _, r := range ranges {
		for at := r.Offset; at < r.End(); at += copyStep {
			_, inErr := in.Seek(at, io.SeekStart)
			_, outErr := out.Seek(at, io.SeekStart)
			if err := errors.Join(inErr, outErr, ctx.Err()); err != nil {
				return err
			}
			if _, err := io.CopyN(out, in, min(copyStep, r.End()-at)); err != nil {
				return err
			}
		}
	}
	return nil
}

// LinkTo creates a hard link to a file at the same path in another tree. That changes the file's Stamp.
func (d *Dir) LinkTo(to *Dir, path string) error {
	from, name, err := d.parent(path, false)
	if err == nil {
		err = to.make(path, func(parent int, _ string) error { return unix.Linkat(from, name, parent, name, 0) })
	}
	return d.fail("link", path, err)
}
