package session

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"github.com/containerd/errdefs/pkg/errhttp"

	"shoal/internal/api"
)

// A call goes in the opposite direction of the connection: the leader sends its
// name in the stream, and the node sends the output as the body of a new request.
// So a node needs no open port for calls. Input for the method is the body of the
// response to that request.

// errorTrailer is the trailer with an error that occurred after output had begun.
const errorTrailer = "Shoal-Error"

// callStatus is the first line of a call's output. It says whether the method
// started.
type callStatus struct {
	Error  string `json:",omitempty"`
	Status int    `json:",omitempty"` // the kind of error, as an HTTP status
}

// remoteError is an error returned by a node: its message and its kind.
type remoteError struct {
	text string
	kind error
}

func (e *remoteError) Error() string { return e.text }
func (e *remoteError) Unwrap() error { return e.kind }

// calls are the calls that wait for their node.
type calls struct {
	mu   sync.Mutex
	open map[string]*pending
}

type pending struct {
	conn   *conn
	input  *io.PipeReader  // the caller's input; nil for a call without input
	answer chan *answer    // receives once, or is closed when the session ends
	ctx    context.Context // ends with the session, or when the caller stops waiting
	cancel context.CancelFunc
}

// answer is the output of a call. Closing it lets the node's request end.
type answer struct {
	io.Reader
	verdict callStatus
	once    sync.Once
	closed  chan struct{}
}

func (a *answer) Close() error {
	a.once.Do(func() { close(a.closed) })
	return nil
}

func (cs *calls) do(ctx context.Context, c *conn, method string, args json.RawMessage, input *io.PipeReader) (io.ReadCloser, error) {
	id := api.NewID()
	p := &pending{conn: c, answer: make(chan *answer, 1), input: input}
	p.ctx, p.cancel = context.WithCancel(c.ctx)
	cs.mu.Lock()
	if cs.open == nil {
		cs.open = map[string]*pending{}
	}
	cs.open[id] = p
	cs.mu.Unlock()

	a, err := p.await(ctx, leaderFrame{Call: &call{ID: id, Method: method, Args: args}})
	if err != nil {
		cs.take(id)
		p.cancel() // also ends a response that is just arriving
		return nil, err
	}
	return a, nil
}

// startTime is how long a node may take until its answer starts. How long the answer takes is
// not limited: a log may be followed for days.
const startTime = 30 * time.Second

// await sends the call to the node and waits until its answer starts.
func (p *pending) await(ctx context.Context, f leaderFrame) (*answer, error) {
	ctx, cancel := context.WithTimeout(ctx, startTime)
	defer cancel()
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	if p.conn.ctx.Err() != nil { // its calls may have been dropped already
		return nil, p.conn.lost()
	}
	p.conn.send(f)
	select {
	case <-ctx.Done():
		return nil, &remoteError{fmt.Sprintf("node %s did not answer in time", p.conn.nodeID), errors.Join(ctx.Err(), errdefs.ErrUnavailable)}
	case a := <-p.answer:
		if a == nil {
			return nil, p.conn.lost()
		}
		if a.verdict.Error != "" {
			_ = a.Close()
			return nil, a.verdict.err()
		}
		return a, nil
	}
}

func (v callStatus) err() error {
	return &remoteError{text: v.Error, kind: errhttp.ToNative(v.Status)}
}

func (cs *calls) take(id string) *pending {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	p := cs.open[id]
	delete(cs.open, id)
	return p
}

// drop fails the calls that wait for a node whose session has ended.
func (cs *calls) drop(c *conn) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	for id, p := range cs.open {
		if p.conn == c {
			close(p.answer)
			delete(cs.open, id)
		}
	}
}

// answer serves the node's request. It passes the body to the caller and returns
// when that has closed it.
func (cs *calls) answer(w http.ResponseWriter, r *http.Request, nodeID, id string) {
	cs.mu.Lock()
	p := cs.open[id]
	if p == nil || p.conn.nodeID != nodeID { // a node may only answer its own calls
		cs.mu.Unlock()
		http.Error(w, "no such call", http.StatusGone)
		return
	}
	delete(cs.open, id)
	cs.mu.Unlock()

	rc := http.NewResponseController(w)
	defer atEnd(p.ctx, func() { _ = rc.SetReadDeadline(past) })()

	line, rest, err := firstLine(r.Body)
	a := &answer{closed: make(chan struct{})}
	if err == nil {
		err = json.Unmarshal(line, &a.verdict)
	}
	if err != nil && p.ctx.Err() != nil { // the session has ended and with it the read
		close(p.answer)
		return
	}
	if err != nil {
		a.verdict.Error = "unreadable answer: " + err.Error()
	}
	a.Reader = &trailed{Reader: rest, request: r}
	if p.input != nil {
		defer feed(w, rc, p.input)()
	}
	p.answer <- a
	select {
	case <-a.closed:
	case <-r.Context().Done():
	case <-p.ctx.Done():
	}
	p.cancel()
}

// feed sends the caller's input as the response body, and flushes every write. The
// function that it returns ends that.
func feed(w io.Writer, rc *http.ResponseController, input *io.PipeReader) (end func()) {
	done := make(chan struct{})
	_ = rc.Flush() // the node waits for the headers before it reads; if it is gone, the call ends anyway
	go func() {
		defer close(done)
		buf := make([]byte, 32<<10)
		for {
			n, err := input.Read(buf)
			if n > 0 {
				if _, err := w.Write(buf[:n]); err != nil || rc.Flush() != nil {
					_ = input.CloseWithError(io.ErrClosedPipe)
					return
				}
			}
			if err != nil {
				return
			}
		}
	}()
	return func() {
		_ = input.CloseWithError(io.ErrClosedPipe)
		_ = rc.SetWriteDeadline(past) // ends a write that the node does not read
		<-done
		_ = rc.SetWriteDeadline(time.Time{})
	}
}

// maxVerdict bounds the first line of a call's output.
const maxVerdict = 64 << 10

func firstLine(r io.Reader) (line []byte, rest io.Reader, err error) {
	var b [1]byte
	for len(line) < maxVerdict {
		if _, err := io.ReadFull(r, b[:]); err != nil {
			return nil, nil, err
		}
		if b[0] == '\n' {
			return line, r, nil
		}
		line = append(line, b[0])
	}
	return nil, nil, errors.New("first line too long")
}

// trailed returns an error that the node reports in the trailer as a read error.
type trailed struct {
	io.Reader
	request *http.Request
}

func (t *trailed) Read(p []byte) (int, error) {
	n, err := t.Reader.Read(p)
	if errors.Is(err, io.EOF) {
		if msg := t.request.Trailer.Get(errorTrailer); msg != "" {
			return n, errors.New(msg)
		}
	}
	return n, err
}
