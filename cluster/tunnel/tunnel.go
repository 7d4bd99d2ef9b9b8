// Package tunnel carries the data of shoal port-forward, cp and debug between a client and a node, in the frames of
// package api. DESIGN.md describes the protocol and the three tools.
package tunnel

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/bulk"
)

const (
	// Window is the number of data frames that one end may send before the other end acknowledges the first one.
	Window = 32
	// ChunkSize is the maximum payload of a data frame. Each acknowledgment tells the peer this size.
	ChunkSize = bulk.BlockSize
	// firstChunkSize is the payload that every peer accepts. It applies until an acknowledgment names a larger size.
	firstChunkSize = 32 << 10
)

// ErrLost means that the stream ended without a result.
var ErrLost = errors.New("the connection to the task was lost")

// Stream is one end of a tunnel. One goroutine may read while others write.
type Stream struct {
	// Stderr receives the node's FrameStderr data during calls of Read.
	Stderr io.Writer
	// KeepsFramesSmall limits what a stalled stream holds on the leader, for a client with many streams. Set it before reading.
	KeepsFramesSmall bool
	// Sizes has the client's latest terminal size.
	Sizes chan api.Size

	in       io.ReadCloser
	dataKind api.FrameKind
	writing  sync.Mutex // writing guards out and sent.
	out      io.Writer
	sent     api.FrameBuffer
	unacked  chan struct{}
	// peerChunkSize is the size from the peer's last acknowledgment, or 0.
	peerChunkSize atomic.Uint32

	received chan frame
	// current is the frame that Read is at. Its payload is the part that is still unread.
	current frame
	sawEOF  bool
	// spare has the buffers of consumed frames. The garbage collector frees them if the stream becomes idle.
	spare sync.Pool

	done   chan struct{}
	result api.ExecResult // result and err are valid when done is closed.
	err    error
}

type frame struct {
	kind    api.FrameKind
	payload []byte
	buffer  *api.FrameBuffer
}

// Client starts the client's end of a tunnel. The caller must close it.
func Client(in io.ReadCloser, out io.Writer) *Stream { return start(in, out, api.FrameStdin) }

// Node starts the node's end of a tunnel. The caller must close it.
func Node(in io.ReadCloser, out io.Writer) *Stream { return start(in, out, api.FrameStdout) }

func start(in io.ReadCloser, out io.Writer, dataKind api.FrameKind) *Stream {
	s := &Stream{
		Stderr:   io.Discard,
		Sizes:    make(chan api.Size, 1),
		in:       in,
		out:      out,
		dataKind: dataKind,
		unacked:  make(chan struct{}, Window),
		received: make(chan frame, Window+1), // FrameEOF may follow a full window.
		done:     make(chan struct{}),
	}
	s.spare.New = func() any { return new(api.FrameBuffer) }
	go func() {
		s.err = s.receive()
		close(s.done)
		close(s.received)
	}()
	return s
}

// receive reads frames until the stream ends. It never waits for the consumer, so it notices a lost peer at once.
func (s *Stream) receive() error {
	buffer := new(api.FrameBuffer)
	for {
		kind, payload, err := buffer.ReadFrame(s.in)
		if err != nil {
			return ErrLost
		}
		switch kind {
		case api.FrameStdin, api.FrameStdout, api.FrameStderr, api.FrameStarted, api.FrameEOF:
			if len(payload) > ChunkSize || len(s.received) == cap(s.received) {
				return fmt.Errorf("the peer exceeded the limit of %d unacknowledged frames of %d bytes", Window, ChunkSize)
			}
			s.received <- frame{kind, payload, buffer}
			buffer = s.spare.Get().(*api.FrameBuffer)
		case api.FrameTaken:
			if len(payload) >= 4 {
				s.peerChunkSize.Store(binary.BigEndian.Uint32(payload))
			}
			dropOne(s.unacked)
		case api.FrameSize:
			var size api.Size
			if json.Unmarshal(payload, &size) == nil {
				dropOne(s.Sizes)
				s.Sizes <- size
			}
		case api.FrameResult:
			if err := json.Unmarshal(payload, &s.result); err != nil {
				return fmt.Errorf("parse the result: %w", err)
			}
			if s.result.Error != "" {
				return errors.New(s.result.Error)
			}
			return nil
		}
	}
}

func dropOne[T any](from chan T) {
	select {
	case <-from:
	default:
	}
}

// Read returns the peer's data. It returns io.EOF only if the peer has sent all its data.
func (s *Stream) Read(p []byte) (int, error) {
	for len(s.current.payload) == 0 {
		if s.sawEOF {
			return 0, io.EOF
		}
		if _, err := s.consume(); err != nil {
			return 0, err
		}
	}
	n := copy(p, s.current.payload)
	s.current.payload = s.current.payload[n:]
	return n, nil
}

// consume takes the next frame from the queue, and acknowledges it.
func (s *Stream) consume() (api.FrameKind, error) {
	if s.current.buffer != nil {
		s.spare.Put(s.current.buffer)
		s.current = frame{}
	}
	f, isOpen := <-s.received
	switch {
	case !isOpen && s.err != nil:
		return 0, s.err
	case !isOpen || f.kind == api.FrameEOF:
		s.sawEOF = true
		return api.FrameEOF, nil
	case f.kind == api.FrameStderr:
		if _, err := s.Stderr.Write(f.payload); err != nil {
			return 0, err
		}
	default:
		s.current = f
	}
	var chunkSize []byte
	if !s.KeepsFramesSmall {
		chunkSize = binary.BigEndian.AppendUint32(nil, ChunkSize)
	}
	_ = s.send(api.FrameTaken, chunkSize) // receive reports a lost connection.
	return f.kind, nil
}

// Started tells the client that a debug container runs.
func (s *Stream) Started() error {
	s.reserve()
	return s.send(api.FrameStarted, nil)
}

// AwaitStart writes the node's messages to Stderr until the node calls Started.
func (s *Stream) AwaitStart() error {
	for {
		if kind, err := s.consume(); kind != api.FrameStderr {
			return err
		}
	}
}

// Write sends data. It blocks while the window is full.
func (s *Stream) Write(p []byte) (int, error) { return dataWriter{s, s.dataKind}.Write(p) }

// ErrorWriter returns a writer to the client's standard error.
func (s *Stream) ErrorWriter() io.Writer { return dataWriter{s, api.FrameStderr} }

type dataWriter struct {
	stream *Stream
	kind   api.FrameKind
}

func (w dataWriter) Write(p []byte) (written int, err error) {
	for written < len(p) {
		w.stream.reserve()
		size := min(len(p)-written, w.stream.chunkSize())
		if err := w.stream.send(w.kind, p[written:written+size]); err != nil {
			return written, err
		}
		written += size
	}
	return written, nil
}

// chunkSize returns the largest payload that both ends accept.
func (s *Stream) chunkSize() int {
	return int(min(max(s.peerChunkSize.Load(), firstChunkSize), ChunkSize))
}

// reserve waits for room in the window, or for the end of the stream.
func (s *Stream) reserve() {
	select {
	case s.unacked <- struct{}{}:
	case <-s.done:
	}
}

func (s *Stream) send(kind api.FrameKind, payload []byte) error {
	select {
	case <-s.done:
		return ErrLost
	default:
	}
	s.writing.Lock()
	defer s.writing.Unlock()
	if s.sent.WriteFrame(s.out, kind, payload) != nil {
		return ErrLost
	}
	return nil
}

func (s *Stream) sendJSON(kind api.FrameKind, value any) error {
	payload, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return s.send(kind, payload)
}

// CloseWrite tells the peer that all data has been sent.
func (s *Stream) CloseWrite() error { return s.send(api.FrameEOF, nil) }

// Resize sends the size of the client's terminal.
func (s *Stream) Resize(size api.Size) error { return s.sendJSON(api.FrameSize, size) }

// Finish sends the node's result. It first waits until the client has acknowledged all data, because the leader closes the
// client's connection soon after the result.
func (s *Stream) Finish(exitCode int, failure error) error {
	result := api.ExecResult{ExitCode: exitCode}
	if failure != nil {
		result.Error = failure.Error()
	}
	for range Window {
		s.reserve()
	}
	return s.sendJSON(api.FrameResult, result)
}

// Done is closed when the result has arrived or the connection is lost.
func (s *Stream) Done() <-chan struct{} { return s.done }

// Wait discards the remaining data, and returns what the node has passed to Finish.
func (s *Stream) Wait() (exitCode int, err error) {
	_, _ = io.Copy(io.Discard, s) // s.err has the error.
	<-s.done
	return s.result.ExitCode, s.err
}

// Close ends the stream, and interrupts Read and Write.
func (s *Stream) Close() {
	_ = s.in.Close()
	<-s.done
}
