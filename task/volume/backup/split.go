package backup

import (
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
	chunker  *chunker.Chunker
	buffers  chan []byte
	workers  errgroup.Group

	mu    sync.Mutex
	added map[chunkID]bool
}

func newSplitter(x *index, u *uploader) *splitter {
	s := &splitter{index: x, uploader: u, keys: u.r.keys, buffers: make(chan []byte, workers()+2), added: map[chunkID]bool{}}
	s.chunker = chunker.New(nil, s.keys.polynomial)
	for range cap(s.buffers) {
		s.buffers <- nil // each buffer starts empty and grows as needed
	}
	return s
}

// split reads size bytes from r and stores them as chunks. It calls the found function for each chunk in
// order, and found returns a pointer to where the chunk's ID must be written. The IDs are available only
// after wait returns.
func (s *splitter) split(r io.Reader, size int64, found func(chunk []byte) *chunkID) error {
	s.chunker.ResetWithBoundaries(r, s.keys.polynomial, minChunk, maxChunk)
	s.chunker.SetAverageBits(averageBits)
	for size > 0 {
		buffer := <-s.buffers
		if size > minChunk && cap(buffer) < maxChunk {
			buffer = make([]byte, 0, maxChunk) // Growing in steps would leave garbage of several times this size.
		}
		chunk, err := s.chunker.Next(buffer)
		if err = errors.Join(err, context.Cause(s.uploader.ctx)); err != nil {
			s.buffers <- nil
			return err
		}
		size -= int64(len(chunk.Data))
		id := found(chunk.Data)
		s.workers.Go(func() error {
			defer func() { s.buffers <- chunk.Data }()
			if *id = s.keys.id(chunk.Data); !s.isNew(*id) {
				return nil
			}
			return s.uploader.add(*id, chunk.Data)
		})
	}
	return nil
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
