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

	"github.com/shoal-cluster/shoal/cluster/api"
)

// A call runs in the opposite direction of the session's connection: the leader sends the method name in the
// session stream, and the node sends the output as the body of a new HTTP request. A node therefore needs no
// open port to receive calls. The leader sends the method's input as the response body of that request.

// errorTrailer is the HTTP trailer that carries an error that occurred after the method had started to write output.
const errorTrailer = "Shoal-Error"

// callStatus is the first line of a call's output. It says whether the method
// started.
type callStatus struct {
	Error  string      `json:",omitempty"`
	Status int         `json:",omitempty"` // the kind of error, as an HTTP status
	Reason *api.Reason `json:",omitempty"`
}

// remoteError is an error returned by a node: its message and its kind.
type remoteError struct {
	text string
	kind error
}

func (e *remoteError) Error() string { return e.text }
func (e *remoteError) Unwrap() error { return e.kind }

// calls holds the leader's method calls that are waiting for a node to respond.
type calls struct {
	mu   sync.Mutex
	open map[string]*pending
}

type pending struct {
	conn   *conn
	input  *io.PipeReader  // the caller's input; nil for a call without input
	answer chan *answer    // receives the node's response once, or is closed when the session ends
	ctx    context.Context // canceled when the session ends, or when the caller stops waiting
	cancel context.CancelFunc
}

// answer is the output of a method call on a node. Closing it lets the node's HTTP request finish.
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
		p.cancel() // This also cancels a response that is arriving at this moment.
		return nil, err
	}
	return a, nil
}

// callStartTimeout is the timeout for a node to start responding to a call. The duration of the response is not
// limited, because a log may be followed for days.
const callStartTimeout = 30 * time.Second

// await sends the call to the node and waits until its answer starts.
func (p *pending) await(ctx context.Context, f leaderFrame) (*answer, error) {
	ctx, cancel := context.WithTimeout(ctx, callStartTimeout)
	defer cancel()
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	if p.conn.ctx.Err() != nil { // The session has ended, and its pending calls may already have been failed.
		return nil, p.conn.lost()
	}
	p.conn.send(f)
	select {
	case <-ctx.Done():
		return nil, lateAnswer(ctx, p.conn.nodeID)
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

// lateAnswer returns the error for a call whose context has ended before the answer began.
func lateAnswer(ctx context.Context, nodeID string) error {
	return &remoteError{fmt.Sprintf("node %s did not answer in time", nodeID), errors.Join(ctx.Err(), errdefs.ErrUnavailable)}
}

func (v callStatus) err() error {
	return api.WithSentReason(&remoteError{text: v.Error, kind: errhttp.ToNative(v.Status)}, v.Reason)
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

// answer handles the HTTP request with which a node responds to a call. It passes the request body to the
// caller, and returns when the caller has closed the body.
func (cs *calls) answer(w http.ResponseWriter, r *http.Request, nodeID, id string) {
	cs.mu.Lock()
	p := cs.open[id]
	if p == nil || p.conn.nodeID != nodeID { // A node may only respond to calls that were sent to that node.
		cs.mu.Unlock()
		http.Error(w, "no such call", http.StatusGone)
		return
	}
	delete(cs.open, id)
	cs.mu.Unlock()

	rc := http.NewResponseController(w)
	defer atEnd(p.ctx, func() { _ = rc.SetReadDeadline(expiredDeadline) })()

	line, rest, err := firstLine(r.Body)
	a := &answer{closed: make(chan struct{})}
	if err == nil {
		err = json.Unmarshal(line, &a.verdict)
	}
	if err != nil && p.ctx.Err() != nil { // The read failed because the session has ended.
		close(p.answer)
		return
	}
	if err != nil {
		a.verdict.Error = "cannot read the node's response: " + err.Error()
	}
	a.Reader = &trailerErrorReader{Reader: rest, request: r}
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

// feed sends the caller's input as the response body, and flushes after every write. Call the returned
// function to stop sending.
func feed(w io.Writer, rc *http.ResponseController, input *io.PipeReader) (end func()) {
	done := make(chan struct{})
	// The node waits for the headers before it reads. The error is ignored, because the call ends anyway if
	// the node has disconnected.
	_ = rc.Flush()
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
		_ = rc.SetWriteDeadline(expiredDeadline) // Interrupt a write that is blocked because the node is not reading.
		<-done
		_ = rc.SetWriteDeadline(time.Time{})
	}
}

// maxStatusLine is the maximum length in bytes of the status line at the start of a call's output.
const maxStatusLine = 64 << 10

func firstLine(r io.Reader) (line []byte, rest io.Reader, err error) {
	var b [1]byte
	for len(line) < maxStatusLine {
		if _, err := io.ReadFull(r, b[:]); err != nil {
			return nil, nil, err
		}
		if b[0] == '\n' {
			return line, r, nil
		}
		line = append(line, b[0])
	}
	return nil, nil, errors.New("the status line is too long")
}

// trailerErrorReader reads a call's output. If the node reports an error in the HTTP trailer, Read returns that error
// instead of io.EOF.
type trailerErrorReader struct {
	io.Reader
	request *http.Request
}

func (t *trailerErrorReader) Read(p []byte) (int, error) {
	n, err := t.Reader.Read(p)
	if errors.Is(err, io.EOF) {
		if msg := t.request.Trailer.Get(errorTrailer); msg != "" {
			return n, api.WithSentReason(errors.New(msg), api.HeaderReason(t.request.Trailer))
		}
	}
	return n, err
}
