package rpc

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"sync"
)

// maxResent is how much of a body is kept to send it to another manager. The rest is streamed: the sender may be
// anonymous, and only a manager can tell.
const maxResent = 16 << 10

// resendable is the body of a request. It can be sent again until an attempt has read more than maxResent bytes.
type resendable struct {
	head []byte
	rest *io.PipeReader // nil if head is the whole body

	mu    sync.Mutex
	owner *attemptBody // the attempt that has begun to read rest
	last  *attemptBody
}

// newResendable reads the beginning of a body, which may be nil, and closes the body at its end or after discard.
func newResendable(body io.ReadCloser) (*resendable, error) {
	if body == nil {
		return &resendable{}, nil
	}
	head, err := io.ReadAll(io.LimitReader(body, maxResent))
	if err != nil || len(head) < maxResent {
		return &resendable{head: head}, errors.Join(err, body.Close())
	}
	// The HTTP/2 transport finishes a response only after its read of the request's body has returned. A read from
	// a pipe can be interrupted. The goroutine ends with the body, at the latest when the server closes that.
	rest, to := io.Pipe()
	go func() {
		_, err := io.Copy(to, body)
		_ = to.CloseWithError(errors.Join(err, body.Close()))
	}()
	return &resendable{head: head, rest: rest}, nil
}

// next returns the body for a new attempt, and takes it away from the previous one. ok is false if it is too late for that.
func (b *resendable) next() (body io.ReadCloser, ok bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case b.owner != nil:
		return nil, false
	case len(b.head) == 0:
		return http.NoBody, true
	}
	b.last = &attemptBody{of: b, head: bytes.NewReader(b.head)}
	return b.last, true
}

// discard releases the rest of the body after the last attempt has failed.
func (b *resendable) discard() {
	if b.rest != nil {
		_ = b.rest.Close()
	}
}

// attemptBody is the body as one attempt reads it.
type attemptBody struct {
	of     *resendable
	head   *bytes.Reader
	closed bool // protected by of.mu
}

// Read implements io.Reader.
func (a *attemptBody) Read(p []byte) (int, error) {
	if a.head.Len() > 0 || a.of.rest == nil {
		return a.head.Read(p)
	}
	if !a.claimRest() {
		return 0, http.ErrBodyReadAfterClose
	}
	return a.of.rest.Read(p)
}

func (a *attemptBody) claimRest() bool {
	a.of.mu.Lock()
	defer a.of.mu.Unlock()
	if a.closed || a.of.last != a {
		return false
	}
	a.of.owner = a
	return true
}

// Close implements io.Closer. It interrupts a read.
func (a *attemptBody) Close() error {
	a.of.mu.Lock()
	defer a.of.mu.Unlock()
	a.closed = true
	if a.of.owner == a {
		a.of.discard()
	}
	return nil
}

// discardOnClose is the body of a response. A manager may answer before the request's body was read.
type discardOnClose struct {
	io.ReadCloser
	request *resendable
}

// Close implements io.Closer.
func (d discardOnClose) Close() error {
	d.request.discard()
	return d.ReadCloser.Close()
}
