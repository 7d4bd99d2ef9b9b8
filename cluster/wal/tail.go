package wal

import (
	"errors"
	"fmt"
	"io"
)

// A crash may leave a partial last write, which was never acknowledged. Such a write is removed at the next
// start. But the end of the file could also hold an acknowledged write that the disk has corrupted since, and
// that write must not be dropped silently. Two facts distinguish the cases:
//   - A write begins only after the previous write is on disk. So if a later write follows an invalid write,
//     the invalid write was acknowledged.
//   - Disks write whole sectors. The missing parts of an unfinished write are sectors that are still all
//     zeros, as they were when the space was allocated. A complete frame has no all-zero sectors, because its
//     content is encrypted.

const sector = 512

// errDamaged is returned for invalid data that a crash cannot have caused.
var errDamaged = errors.New("the data was written completely, but has been corrupted since")

// cutTail removes an unfinished write after the last valid frame. It returns an error if the data there is
// corruption rather than an unfinished write.
func (f *file) cutTail() error {
	rest := io.NewSectionReader(f, f.end, f.size-f.end)
	used, err := usedLength(rest)
	if err != nil || used == 0 {
		return err
	}
	if err := unfinished(rest, f.end); err != nil {
		return fmt.Errorf("at byte %d: %w", f.end, err)
	}
	// Overwrite with zeros in ascending order, so that the remaining data still looks like an unfinished
	// write if this call is interrupted.
	if err := f.writeZeros(f.end, f.end+used); err != nil {
		return err
	}
	return f.sync()
}

// usedLength returns the length up to the last byte that is not zero.
func usedLength(r *io.SectionReader) (used int64, err error) {
	err = eachBlock(r, 0, func(at int64, b []byte) error {
		for i := len(b) - 1; i >= 0; i-- {
			if b[i] != 0 {
				used = at + int64(i) + 1
				break
			}
		}
		return nil
	})
	return used, err
}

// unfinished checks that the data after the last valid frame is a single write with missing sectors. end is
// the file offset at which the last valid frame ends.
func unfinished(rest *io.SectionReader, end int64) error {
	err := eachBlock(rest, frameHead, func(at int64, b []byte) error {
		for i := 0; i+frameHead <= len(b); i += 8 {
			h, ok := parseHead(b[i:], end+at+int64(i))
			if ok && at+int64(i)-int64(h.back) > 0 {
				return errDamaged
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	b := make([]byte, frameHead)
	if _, err := rest.ReadAt(b, 0); err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	if h, ok := parseHead(b, end); ok {
		b = make([]byte, min(frameLength(h.size), rest.Size()))
		if _, err := rest.ReadAt(b, 0); err != nil && !errors.Is(err, io.EOF) {
			return err
		}
		if int64(len(b)) < frameLength(h.size) {
			return nil // The crash happened before the file's new size reached the disk.
		}
	}
	if !lacksSector(b, end) {
		return errDamaged
	}
	return nil
}

// lacksSector reports whether, for any disk sector that b overlaps, all bytes of b in that sector are zero.
func lacksSector(b []byte, at int64) bool {
	for len(b) > 0 {
		n := min(int64(len(b)), sector-at%sector)
		if isZero(b[:n]) {
			return true
		}
		b, at = b[n:], at+n
	}
	return false
}

func isZero(b []byte) bool {
	for _, c := range b {
		if c != 0 {
			return false
		}
	}
	return true
}

// eachBlock reads all of r in blocks. Each block also includes the first overlap bytes of the next block.
func eachBlock(r *io.SectionReader, overlap int, visit func(at int64, b []byte) error) error {
	const block = 256 << 10
	b := make([]byte, min(int64(block+overlap), r.Size()))
	for at := int64(0); at < r.Size(); at += block {
		n, err := r.ReadAt(b, at)
		if err != nil && !errors.Is(err, io.EOF) {
			return err
		}
		if err := visit(at, b[:n]); err != nil {
			return err
		}
	}
	return nil
}
