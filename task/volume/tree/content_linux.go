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

// readSize is the number of bytes read from a file at once. It is small enough for the data to stay in the
// CPU cache until the data is hashed.
const readSize = 256 << 10

var buffers sync.Pool

func getBuffer(size int64) *[]byte {
	if buf, ok := buffers.Get().(*[]byte); ok && int64(len(*buf)) >= size {
		return buf
	}
	return new(make([]byte, max(size, readSize)))
}

// Content describes the data of a regular file that a capture (a snapshot of a directory) has to store.
type Content struct {
	Path    string
	From    string // previous path of a renamed file; the Known extents are stored under that path
	Size    int64
	Inode   uint64
	Known   []Extent // extents already stored for this path; must not be modified
	Kept    []Extent // extents of Known that are unchanged in the file; must not be modified
	Changed []Range  // data ranges of the file that the Kept extents do not cover

	data   []Range // ranges of the file that hold data, excluding sparse holes
	source *os.File
	base   int64   // offset in source at which the file's data begins
	blocks []block // where the Changed ranges are in source, if source holds only those ranges
	// isCompared is set once Kept and Changed are known. isTrusted is set if every later change alters the file's stamp.
	isCompared, isTrusted bool

	// reading receives the hashes for the HashCache. previous is the reading before it, and unwritten has the ranges that
	// were not written in between. Both are nil if the writes are not known.
	reading, previous *reading
	unwritten         []Range
}

// Open returns a reader for the data of the range Changed[i]. The reader always returns the full length of
// the range. If the file has shrunk in the meantime, the data is padded with zeros, and a later pass corrects
// the result.
func (c *Content) Open(i int) io.Reader {
	r := c.Changed[i]
	if c.blocks != nil {
		return io.NewSectionReader(spooledFile{c.source, c.blocks}, r.Offset, r.Length)
	}
	return io.NewSectionReader(padded{c.source}, c.base+r.Offset, r.Length)
}

// padded is a file reader that returns zeros for reads past the end of the file.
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
		return []Range{{0, size}}, nil // Most files have no holes, and one system call is enough to detect that.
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
		if end > start { // The range is empty if a hole was punched between the two seek calls.
			data = append(data, Range{start, min(end, size) - start})
		}
	}
	return data, nil
}

// compare hashes the file's current data at the given extents of Known. It sets Kept to the unchanged extents and
// Changed to the remaining data ranges.
func (c *Content) compare(ctx context.Context, candidates []Extent) error {
	kept := Within(candidates, c.data)
	// If the file has grown, do not keep its last known extent, which was cut short by the old end of the
	// file. Otherwise a growing file would gain one short extent with every capture.
	if n := len(kept); n > 0 && kept[n-1] == c.Known[len(c.Known)-1] && kept[n-1].End() < c.data[len(c.data)-1].End() {
		kept = kept[:n-1]
	}
	isCached := c.reading.matcher()
	var batches [][]Extent // groups of nearby extents; each group is read with one call
	for rest := kept; len(rest) > 0; {
		if isCached(rest[0]) {
			rest = rest[1:]
			continue
		}
		n := 1
		for n < len(rest) && rest[n].End()-rest[0].Offset <= readSize && !isCached(rest[n]) {
			n++
		}
		batches, rest = append(batches, rest[:n]), rest[n:]
	}
	if err := eachBatch(ctx, batches, c.clearChanged); err != nil {
		return err
	}
	c.Kept = slices.DeleteFunc(kept, func(e Extent) bool { return e.Length == 0 })
	c.Changed = Subtract(c.data, Ranges(c.Kept))
	c.isCompared = true
	c.reading.set(c.Kept)
	return nil
}

// eachBatch calls do for the batches of a file on several goroutines.
func eachBatch[T any](ctx context.Context, batches []T, do func(T) error) error {
	// Each goroutine takes 8 MiB of consecutive batches, so that disk reads stay sequential.
	const run = 32
	var group errgroup.Group
	var taken atomic.Int64
	for range min(workers(), (len(batches)+run-1)/run) {
		group.Go(func() error {
			for at := int(taken.Add(run)) - run; at < len(batches) && ctx.Err() == nil; at = int(taken.Add(run)) - run {
				for _, batch := range batches[at:min(at+run, len(batches))] {
					if err := do(batch); err != nil {
						return err
					}
				}
			}
			return context.Cause(ctx)
		})
	}
	return group.Wait()
}

// clearChanged sets an extent in batch to the zero value if the file's data no longer matches the extent's hash.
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
