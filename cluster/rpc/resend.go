package rpc

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"sync"
)

// maxResent is how many bytes of a request body are buffered so that the request can be retried on another
// manager. The rest of the body is streamed, because the sender may be unauthenticated and only a manager can
// check that.
const maxResent = 16 << 10

// resendable is a request body that can be sent again, until an attempt has read more than maxResent bytes.
type resendable struct {
	head []byte
	rest *io.PipeReader // rest is nil if head contains the whole body.

	mu    sync.Mutex
	owner *attemptBody // owner is the attempt that has started to read from the rest field.
	last  *attemptBody
}

// newResendable buffers the beginning of a request body, which may be nil. The body is closed when it has
// been read to the end, or after discard is called.
func newResendable(body io.ReadCloser) (*resendable, error) {
	if body == nil {
		return &resendable{}, nil
	}
	head, err := io.ReadAll(io.LimitReader(body, maxResent))
	if err != nil || len(head) < maxResent {
		return &resendable{head: head}, errors.Join(err, body.Close())
	}
	// The HTTP/2 transport finishes a response only after its read of the request body has returned, so the
	// body is passed through a pipe, whose reads can be interrupted. The goroutine exits at the end of the
	// body, at the latest when the server closes the body.
	rest, to := io.Pipe()
	go func() {
		_, err := io.Copy(to, body)
		_ = to.CloseWithError(errors.Join(err, body.Close()))
	}()
	return &resendable{head: head, rest: rest}, nil
}

// next returns the request body for a new attempt, and stops the previous attempt from reading further. ok is
// false if an earlier attempt has already read beyond the buffered part, so that the body cannot be sent
// again.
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

// attemptBody is the request body for one attempt to send the request.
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

// Close implements io.Closer. It interrupts a read that is in progress.
func (a *attemptBody) Close() error {
	a.of.mu.Lock()
	defer a.of.mu.Unlock()
	a.closed = true
	if a.of.owner == a {
		a.of.discard()
	}
	return nil
}

// discardOnClose wraps a response body, and discards the rest of the request body when it is closed. This is
// needed because a manager may respond before it has read the whole request body.
type discardOnClose struct {
	io.ReadCloser
	request *resendable
}

// Close implements io.Closer.
func (d discardOnClose) Close() error {
	d.request.discard()
	return d.ReadCloser.Close()
}
