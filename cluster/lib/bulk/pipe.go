package bulk

import (
	"bytes"
	"cmp"
	"io"
	"sync"
)

// Pipe is like io.Pipe, but has a queue. A write waits only while the queue holds limit bytes or more, and is never mixed
// with other writes. The reader gets the writes that have queued up in one piece.
func Pipe(limit int) (*Reader, *Writer) {
	q := &queue{limit: limit}
	q.changed = sync.NewCond(&q.mu)
	q.spare.New = func() any { return new(bytes.Buffer) }
	return &Reader{q}, &Writer{q}
}

type queue struct {
	limit int
	// spare has the blocks that were read. The garbage collector frees them if the stream becomes idle.
	spare sync.Pool

	mu      sync.Mutex
	changed *sync.Cond
	// blocks have at most BlockSize bytes each, and size bytes in all.
	blocks []*bytes.Buffer
	size   int
	// end is set when the writer is closed. The reader gets it after the last byte.
	end            error
	isReaderClosed bool
}

// Writer is the writing end of a Pipe. It is safe for concurrent use.
type Writer struct{ q *queue }

// Write adds data to the queue. It returns io.ErrClosedPipe if either end is closed.
func (w *Writer) Write(p []byte) (int, error) {
	q := w.q
	q.mu.Lock()
	defer q.mu.Unlock()
	for q.size >= q.limit && !q.isClosed() {
		q.changed.Wait()
	}
	if q.isClosed() {
		return 0, io.ErrClosedPipe
	}
	for rest := p; len(rest) > 0; {
		block := q.blockWithRoom()
		n := min(len(rest), BlockSize-block.Len())
		block.Write(rest[:n])
		rest = rest[n:]
	}
	q.size += len(p)
	q.changed.Broadcast()
	return len(p), nil
}

// Close makes the reader get io.EOF after the queued data.
func (w *Writer) Close() error { return w.CloseWithError(nil) }

// CloseWithError makes the reader get an error after the queued data, or io.EOF if err is nil. Only the first call counts.
func (w *Writer) CloseWithError(err error) error {
	q := w.q
	q.mu.Lock()
	defer q.mu.Unlock()
	q.end = cmp.Or(q.end, err, io.EOF)
	q.changed.Broadcast()
	return nil
}

func (q *queue) isClosed() bool { return q.end != nil || q.isReaderClosed }

func (q *queue) blockWithRoom() *bytes.Buffer {
	if n := len(q.blocks); n == 0 || q.blocks[n-1].Len() == BlockSize {
		q.blocks = append(q.blocks, q.spare.Get().(*bytes.Buffer))
	}
	return q.blocks[len(q.blocks)-1]
}

// Reader is the reading end of a Pipe.
type Reader struct{ q *queue }

// Read implements io.Reader.
func (r *Reader) Read(p []byte) (int, error) {
	q := r.q
	q.mu.Lock()
	defer q.mu.Unlock()
	if err := q.awaitData(); err != nil {
		return 0, err
	}
	n := copy(p, q.blocks[0].Next(len(p)))
	q.size -= n
	if q.blocks[0].Len() == 0 {
		q.recycle(q.removeFirst())
	}
	q.changed.Broadcast()
	return n, nil
}

// WriteTo writes each block with one call. If the Reader is the body of a request, net/http then sends large chunks.
func (r *Reader) WriteTo(to io.Writer) (written int64, err error) {
	for {
		block, err := r.q.takeBlock()
		if err == io.EOF { //nolint:errorlint // An error that only wraps io.EOF is a failure of the writer.
			return written, nil
		}
		if err != nil {
			return written, err
		}
		n, err := block.WriteTo(to)
		written += n
		r.q.recycle(block)
		if err != nil {
			return written, err
		}
	}
}

// Close discards the queued data, and interrupts reads and writes.
func (r *Reader) Close() error {
	q := r.q
	q.mu.Lock()
	defer q.mu.Unlock()
	q.isReaderClosed = true
	q.blocks = nil
	q.changed.Broadcast()
	return nil
}

func (q *queue) takeBlock() (*bytes.Buffer, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if err := q.awaitData(); err != nil {
		return nil, err
	}
	block := q.removeFirst()
	q.size -= block.Len()
	q.changed.Broadcast()
	return block, nil
}

// awaitData waits for a block. The caller holds the lock.
func (q *queue) awaitData() error {
	for len(q.blocks) == 0 && !q.isClosed() {
		q.changed.Wait()
	}
	switch {
	case q.isReaderClosed:
		return io.ErrClosedPipe
	case len(q.blocks) == 0:
		return q.end
	}
	return nil
}

func (q *queue) removeFirst() *bytes.Buffer {
	first := q.blocks[0]
	q.blocks[0] = nil
	q.blocks = q.blocks[1:]
	return first
}

func (q *queue) recycle(block *bytes.Buffer) {
	block.Reset()
	q.spare.Put(block)
}
