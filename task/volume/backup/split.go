package backup

import (
	"bufio"
	"context"
	"errors"
	"io"
	"sync"

	"github.com/restic/chunker"
	"golang.org/x/sync/errgroup"
)

// Backup chunks are 512 KiB on average. Smaller chunks would reduce the upload for a changed database, but
// would need more memory.
const (
	minChunk    = 256 << 10
	maxChunk    = 2 << 20
	averageBits = 18 // on average, a chunk ends 2^18 bytes after it reaches the minimum size minChunk
)

// splitter splits data into chunks, and passes the chunks that are not stored yet to an uploader. The
// caller's goroutine reads the data and finds the chunk boundaries, while worker goroutines hash, compress
// and encrypt the chunks.
type splitter struct {
	index    *index
	uploader *uploader
	keys     *keys
	reader   *bufio.Reader
	buffers  chan []byte
	workers  errgroup.Group

	mu    sync.Mutex
	added map[chunkID]bool
}

func newSplitter(x *index, u *uploader) *splitter {
	s := &splitter{index: x, uploader: u, keys: u.r.keys, buffers: make(chan []byte, workers()+2), added: map[chunkID]bool{}}
	s.reader = bufio.NewReaderSize(nil, 2*minChunk)
	for range cap(s.buffers) {
		s.buffers <- nil // each buffer starts empty and grows as needed
	}
	return s
}

// split reads size bytes from r and stores them as chunks. It calls the found function for each chunk in
// order, and found returns a pointer to where the chunk's ID must be written. The IDs are available only
// after wait returns.
func (s *splitter) split(r io.Reader, size int64, found func(chunk []byte) *chunkID) error {
	s.reader.Reset(r)
	boundaries := newBoundaryFinder(s.keys.polynomial)
	for size > 0 {
		buffer := <-s.buffers
		if size > minChunk && cap(buffer) < maxChunk {
			buffer = make([]byte, 0, maxChunk) // Growing in steps would leave garbage of several times this size.
		}
		chunk, err := readChunk(s.reader, boundaries, buffer[:0])
		if err = errors.Join(err, context.Cause(s.uploader.ctx)); err != nil {
			s.buffers <- nil
			return err
		}
		size -= int64(len(chunk))
		id := found(chunk)
		s.workers.Go(func() error {
			defer func() { s.buffers <- chunk }()
			if *id = s.keys.id(chunk); !s.isNew(*id) {
				return nil
			}
			return s.uploader.add(*id, chunk)
		})
	}
	return nil
}

// newBoundaryFinder returns no chunker.Chunker, because that would allocate a large buffer for each file.
func newBoundaryFinder(polynomial chunker.Pol) *chunker.BaseChunker {
	return chunker.NewBase(polynomial, chunker.WithBaseBoundaries(minChunk, maxChunk), chunker.WithBaseAverageBits(averageBits))
}

// readChunk appends the data up to the next boundary to a chunk. It returns io.EOF if no data is left.
func readChunk(r *bufio.Reader, boundaries *chunker.BaseChunker, chunk []byte) ([]byte, error) {
	for {
		data, err := r.Peek(max(r.Buffered(), 1))
		if errors.Is(err, io.EOF) && len(chunk) > 0 {
			return chunk, nil
		} else if err != nil {
			return nil, err
		}
		if end := boundaries.NextSplitPoint(data); end >= 0 {
			_, err := r.Discard(end)
			return append(chunk, data[:end]...), err
		}
		chunk = append(chunk, data...)
		_, _ = r.Discard(len(data)) // The data is in the buffer, so this cannot fail.
	}
}

// isNew reports whether a chunk still has to be stored. It returns true at most once for each chunk.
func (s *splitter) isNew(id chunkID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.added[id] || s.index.usable(id) {
		return false
	}
	s.added[id] = true
	return true
}

func (s *splitter) wait() error { return s.workers.Wait() }
