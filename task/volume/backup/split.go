package backup

import (
	"context"
	"errors"
	"io"
	"sync"

	"github.com/restic/chunker"
	"golang.org/x/sync/errgroup"
)

// Chunks average 512 KiB. Smaller ones would send less of a changed database, but cost more memory.
const (
	minChunk    = 256 << 10
	maxChunk    = 2 << 20
	averageBits = 18 // a boundary follows minChunk after 2^18 bytes on average
)

// splitter cuts data into chunks, and gives the new ones to an uploader. The caller's goroutine
// reads and finds the boundaries, while workers hash, compress and encrypt.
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
		s.buffers <- nil // grows as needed
	}
	return s
}

// split stores size bytes of r. It calls found for each chunk in order, which says where its ID
// goes. The IDs are there after wait.
func (s *splitter) split(r io.Reader, size int64, found func(chunk []byte) *chunkID) error {
	s.chunker.ResetWithBoundaries(r, s.keys.polynomial, minChunk, maxChunk)
	s.chunker.SetAverageBits(averageBits)
	for size > 0 {
		chunk, err := s.chunker.Next(<-s.buffers)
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

// isNew reports whether a chunk has yet to be stored. It says so only once.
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
