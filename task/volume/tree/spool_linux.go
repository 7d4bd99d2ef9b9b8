package tree

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"sort"
	"sync"

	"golang.org/x/sys/unix"
)

const (
	minClone   = 1 << 20  // For smaller files, comparing the data is faster than flushing and cloning the file.
	cloneAlign = 64 << 10 // a multiple of the block size of the file systems that support reflinks
	// blockSize is the unit in which a later pass updates the spool. The extents of a backup are much larger, and the
	// scattered writes of a database change almost all of them within seconds.
	blockSize = 32 << 10
)

// spool is temporary storage that holds changed file data until the containers that use the volume are
// unpaused. The spool is a single unnamed file, so it needs only one file descriptor for any number of files,
// and a crash leaves nothing on disk.
type spool struct {
	file *os.File
	mu   sync.Mutex
	end  int64
	// copied counts the bytes that take space, which clones do not. limit is Options.SpoolLimit.
	copied, limit int64
}

// block is a part of a file whose data is in the spool.
type block struct {
	Extent
	at int64 // the offset in the spool, or unspooled
}

const unspooled = -1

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

// allocate reserves size bytes, and returns their offset.
func (s *spool) allocate(size int64) (int64, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.copied += size
	if s.limit > 0 && s.copied > s.limit {
		return 0, errors.New("the disk has too little free space for the changes that wait to be stored")
	}
	s.end += size
	return s.end - size, nil
}

// reflink appends a copy-on-write clone of the start of c's file, or of the whole file if length is 0. It returns false
// if the file is too small or the file system cannot clone it.
func (s *spool) reflink(c *Content, length int64) (at int64, ok bool) {
	if c.Size < minClone {
		return 0, false
	}
	at = (s.end + cloneAlign - 1) / cloneAlign * cloneAlign
	clone := unix.FileCloneRange{Src_fd: int64(c.source.Fd()), Src_length: uint64(length), Dest_offset: uint64(at)}
	if unix.IoctlFileCloneRange(int(s.file.Fd()), &clone) != nil {
		return 0, false
	}
	// The file may have grown since its size was read, and the kernel refuses some clones before the end of the spool.
	s.end = at + cmp.Or(length, c.Size)
	if info, err := s.file.Stat(); err == nil {
		s.end = max(s.end, info.Size())
	}
	return at, true
}

// clone makes c read from a reflink of its file, and reports whether that was possible.
func (s *spool) clone(c *Content) bool {
	at, ok := s.reflink(c, 0)
	if ok {
		c.source, c.base = s.file, at
	}
	return ok
}

// canClone reports whether clone would succeed.
func (s *spool) canClone(c *Content) bool {
	_, ok := s.reflink(c, cloneAlign)
	return ok
}

// copy copies the changed ranges of c's file into the spool file, and makes c read from the copy. earlier has the blocks
// that an earlier pass has spooled for the file: only those that differ are written again, and those within
// unwritten are not even read.
func (s *spool) copy(ctx context.Context, c *Content, earlier []block, unwritten cursor) error {
	blocks := cutIntoBlocks(c.Changed, earlier)
	isCurrent := func(b block) bool { return b.at != unspooled && unwritten.covers(b.Range) }
	var batches [][]block
	for rest := blocks; len(rest) > 0; {
		if isCurrent(rest[0]) {
			rest = rest[1:]
			continue
		}
		n := 1
		for n < len(rest) && rest[n].Offset == rest[n-1].End() && rest[n].End()-rest[0].Offset <= readSize && !isCurrent(rest[n]) {
			n++
		}
		batches, rest = append(batches, rest[:n]), rest[n:]
	}
	err := eachBatch(ctx, batches, func(batch []block) error { return s.update(c.source, batch) })
	c.source, c.blocks = s.file, blocks
	return err
}

// cutIntoBlocks cuts ranges at the multiples of blockSize. A block that is also in earlier keeps its place and hash.
func cutIntoBlocks(ranges []Range, earlier []block) (blocks []block) {
	for _, r := range ranges {
		for offset := r.Offset; offset < r.End(); {
			end := min(r.End(), (offset/blockSize+1)*blockSize)
			next := block{Extent: Extent{Range: Range{offset, end - offset}}, at: unspooled}
			for len(earlier) > 0 && earlier[0].Offset < offset {
				earlier = earlier[1:]
			}
			if len(earlier) > 0 && earlier[0].Range == next.Range {
				next = earlier[0]
			}
			blocks = append(blocks, next)
			offset = end
		}
	}
	return blocks
}

// update reads adjacent blocks of a file, and writes those that are new or have changed.
func (s *spool) update(source *os.File, batch []block) error {
	start := batch[0].Offset
	buf := getBuffer(readSize)
	defer buffers.Put(buf)
	data := (*buf)[:batch[len(batch)-1].End()-start]
	if _, err := (padded{source}).ReadAt(data, start); err != nil {
		return err
	}
	for len(batch) > 0 {
		// New blocks are written together, because most blocks of a first pass are new.
		n := 1
		for batch[0].at == unspooled && n < len(batch) && batch[n].at == unspooled {
			n++
		}
		run := batch[:n]
		batch = batch[n:]
		part := data[run[0].Offset-start : run[n-1].End()-start]
		at, had := run[0].at, run[0].Hash
		isNew := at == unspooled
		if isNew {
			var err error
			if at, err = s.allocate(int64(len(part))); err != nil {
				return err
			}
		}
		for i, b := range run {
			run[i].Hash = Sum(data[b.Offset-start : b.End()-start])
			run[i].at = at + b.Offset - run[0].Offset
		}
		if !isNew && run[0].Hash == had {
			continue
		}
		if _, err := s.file.WriteAt(part, at); err != nil {
			return fmt.Errorf("spool: %w", err)
		}
	}
	return nil
}

// spooledFile reads the changed ranges of a file from the spool, at the offsets that they have in the file.
type spooledFile struct {
	spool  *os.File
	blocks []block
}

func (f spooledFile) ReadAt(p []byte, offset int64) (done int, _ error) {
	blocks := f.blocks[sort.Search(len(f.blocks), func(i int) bool { return f.blocks[i].End() > offset }):]
	for done < len(p) {
		if len(blocks) == 0 || blocks[0].Offset > offset {
			return done, errors.New("spool: read outside the changed ranges")
		}
		skip := offset - blocks[0].Offset
		at, length := blocks[0].at+skip, blocks[0].Length-skip
		blocks = blocks[1:]
		for length < int64(len(p)-done) && len(blocks) > 0 && blocks[0].Offset == offset+length && blocks[0].at == at+length {
			length += blocks[0].Length
			blocks = blocks[1:]
		}
		n, err := f.spool.ReadAt(p[done:done+int(min(length, int64(len(p)-done)))], at)
		done += n
		offset += int64(n)
		if err != nil {
			return done, fmt.Errorf("spool: %w", err)
		}
	}
	return done, nil
}
