package tree

import (
	"context"
	"io"
	"os"
	"slices"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"
)

// readSize is small enough for data to stay in the processor's cache until it is hashed.
const readSize = 256 << 10

var buffers sync.Pool

func getBuffer(size int64) *[]byte {
	if buf, ok := buffers.Get().(*[]byte); ok && int64(len(*buf)) >= size {
		return buf
	}
	return new(make([]byte, max(size, readSize)))
}

// Content is the part of a regular file that a capture has to store.
type Content struct {
	Path    string
	From    string // the former name of a renamed file, under which Known is stored
	Size    int64
	Known   []Extent // what is stored for this path so far; must not be modified
	Kept    []Extent // those of Known that the file still has; must not be modified
	Changed []Range  // the data that Kept does not cover

	data    []Range // the file without its holes
	source  *os.File
	base    int64   // where the file begins in source
	spooled []int64 // if only Changed is in source: where each range begins
}

// Open returns the data of Changed[i]. It always has the whole length: if the file has
// shrunk meanwhile, zeros follow, and a later pass corrects that.
func (c *Content) Open(i int) io.Reader {
	at := c.base + c.Changed[i].Offset
	if c.spooled != nil {
		at = c.spooled[i]
	}
	return io.NewSectionReader(padded{c.source}, at, c.Changed[i].Length)
}

// padded reads zeros after the end of a file.
type padded struct{ file *os.File }

func (p padded) ReadAt(b []byte, offset int64) (int, error) {
	n, err := p.file.ReadAt(b, offset)
	if err == io.EOF {
		clear(b[n:])
		return len(b), nil
	}
	return n, err
}

// dataRanges returns the parts of the first size bytes of a file that are not holes.
func dataRanges(fd int, size int64) ([]Range, error) {
	if hole, err := unix.Seek(fd, 0, unix.SEEK_HOLE); err == nil && size > 0 && hole >= size {
		return []Range{{0, size}}, nil // most files have none, which takes only one call
	}
	var data []Range
	for end := int64(0); end < size; {
		start, err := unix.Seek(fd, end, unix.SEEK_DATA)
		if err == nil {
			end, err = unix.Seek(fd, start, unix.SEEK_HOLE)
		}
		if err == unix.ENXIO || err == nil && start >= size {
			break
		} else if err != nil {
			return nil, err
		}
		if end > start { // or a hole was punched between the two calls
			data = append(data, Range{start, min(end, size) - start})
		}
	}
	return data, nil
}

// compare sets Kept and Changed by hashing the known extents in source.
func (c *Content) compare(ctx context.Context) error {
	kept := Within(c.Known, c.data)
	// The last extent ended only because the file did. If it were kept, a growing file
	// would gain a short extent with every capture.
	if n := len(kept); n > 0 && kept[n-1] == c.Known[len(c.Known)-1] && kept[n-1].End() < c.data[len(c.data)-1].End() {
		kept = kept[:n-1]
	}
	var batches [][]Extent // of neighbors, to be read at once
	for rest := kept; len(rest) > 0; {
		n := 1
		for n < len(rest) && rest[n].End()-rest[0].Offset <= readSize {
			n++
		}
		batches, rest = append(batches, rest[:n]), rest[n:]
	}
	// A worker takes 8 MiB in a row, so that the disk still reads sequentially.
	const run = 32
	var group errgroup.Group
	var taken atomic.Int64
	for range min(workers(), (len(batches)+run-1)/run) {
		group.Go(func() error {
			for at := int(taken.Add(run)) - run; at < len(batches) && ctx.Err() == nil; at = int(taken.Add(run)) - run {
				for _, batch := range batches[at:min(at+run, len(batches))] {
					if err := c.clearChanged(batch); err != nil {
						return err
					}
				}
			}
			return context.Cause(ctx)
		})
	}
	err := group.Wait()
	c.Kept = slices.DeleteFunc(kept, func(e Extent) bool { return e.Length == 0 })
	c.Changed = Subtract(c.data, Ranges(c.Kept))
	return err
}

// clearChanged zeroes the extents of a batch whose data has another hash now.
func (c *Content) clearChanged(batch []Extent) error {
	start, end := batch[0].Offset, batch[len(batch)-1].End()
	buf := getBuffer(end - start)
	defer buffers.Put(buf)
	if _, err := (padded{c.source}).ReadAt((*buf)[:end-start], c.base+start); err != nil {
		return err
	}
	for i, e := range batch {
		if Sum((*buf)[e.Offset-start:e.End()-start]) != e.Hash {
			batch[i] = Extent{}
		}
	}
	return nil
}
