// Package inprocess lets an HTTP client call a handler of the same process, without a connection.
package inprocess

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"sync"
)

// Transport is an HTTP transport that sends requests to a handler in the same process. The request's context
// identifies the caller.
type Transport struct{ Handler http.Handler }

// errCutOff is returned when the handler aborts a request before it starts the response.
var errCutOff = errors.New("the request was aborted before a response was sent")

// RoundTrip implements http.RoundTripper. It returns as soon as the response starts. As in a real server, the
// handler's context is canceled when the client closes the response body.
func (t Transport) RoundTrip(r *http.Request) (*http.Response, error) {
	ctx, cancel := context.WithCancel(r.Context())
	r = r.Clone(ctx)
	r.RequestURI = r.URL.RequestURI()
	if r.Body == nil {
		r.Body = http.NoBody
	}
	reader, writer := io.Pipe()
	a := &responseWriter{header: http.Header{}, body: writer, began: make(chan struct{})}
	go func() {
		defer cancel()
		defer r.Body.Close()
		defer func() {
			// The handler panicked with http.ErrAbortHandler. The client must not mistake the response for a
			// complete one.
			if recover() != nil {
				a.begin(0, errCutOff)
				_ = writer.CloseWithError(io.ErrUnexpectedEOF)
			}
		}()
		t.Handler.ServeHTTP(a, r)
		a.WriteHeader(http.StatusOK)
		_ = a.flush()
		_ = writer.Close()
	}()
	select {
	case <-a.began:
	case <-ctx.Done():
		// The context is also canceled when the handler finishes, and by then the response has already
		// started. Check for that case first.
		select {
		case <-a.began:
		default:
			_ = reader.CloseWithError(ctx.Err())
			return nil, ctx.Err()
		}
	}
	if a.err != nil {
		return nil, a.err
	}
	return &http.Response{
		Status: http.StatusText(a.status), StatusCode: a.status, Header: a.sent, Body: &responseBody{reader, cancel},
		Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1, ContentLength: -1, Request: r,
	}, nil
}

// responseBody is the body of an in-process HTTP response.
type responseBody struct {
	*io.PipeReader
	leave context.CancelFunc
}

func (r *responseBody) Close() error {
	r.leave()
	return r.PipeReader.Close()
}

// responseWriter is the http.ResponseWriter for an in-process request. Like a real server, it buffers data until a
// flush, because handlers make many small writes.
type responseWriter struct {
	header, sent http.Header
	status       int
	body         *io.PipeWriter
	buffer       bytes.Buffer
	once         sync.Once
	began        chan struct{}
	err          error // err is the reason why no response was produced.
}

const answerBuffer = 64 << 10

func (a *responseWriter) Header() http.Header { return a.header }

func (a *responseWriter) WriteHeader(status int) { a.begin(status, nil) }

func (a *responseWriter) begin(status int, err error) {
	a.once.Do(func() {
		a.status, a.sent, a.err = status, a.header.Clone(), err
		close(a.began)
	})
}

func (a *responseWriter) Write(p []byte) (int, error) {
	a.WriteHeader(http.StatusOK)
	a.buffer.Write(p)
	if a.buffer.Len() < answerBuffer {
		return len(p), nil
	}
	return len(p), a.flush()
}

func (a *responseWriter) flush() error {
	_, err := a.body.Write(a.buffer.Bytes())
	a.buffer.Reset()
	return err
}

// FlushError flushes the buffered response. http.ResponseController calls this method.
func (a *responseWriter) FlushError() error {
	a.WriteHeader(http.StatusOK)
	return a.flush()
}

// Flush implements http.Flusher.
func (a *responseWriter) Flush() { _ = a.FlushError() }

// EnableFullDuplex is called by http.ResponseController. It does nothing, because the request body and the
// response are already independent.
func (a *responseWriter) EnableFullDuplex() error { return nil }
