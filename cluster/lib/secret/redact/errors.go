package redact

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
)

// A server that has received a secret can echo it in any encoding and in any part of its response. No search
// can find all such copies, so the functions in this file keep only the status code of a response.

// WithMessage wraps an error with a different message. errors.Is and errors.As still find the cause.
func WithMessage(cause error, message string) error {
	return &reworded{message, func() error { return cause }}
}

type reworded struct {
	message string
	cause   func() error // The cause is stored as a function so that %#v does not print it.
}

func (e *reworded) Error() string { return e.message }
func (e *reworded) Unwrap() error { return e.cause() }

// HTTPStatus returns an HTTP status code with its standard text. Use it instead of http.Response.Status,
// whose text is chosen by the server.
func HTTPStatus(code int) string {
	return strings.TrimSpace(strconv.Itoa(code) + " " + http.StatusText(code))
}

// ConnectionError returns an error that says why a request got no valid response, without the URL and without
// any text from the server. Go's clients quote data that they cannot parse, so only known kinds of errors
// keep their original message.
func ConnectionError(err error) error {
	if failed, ok := errors.AsType[*net.OpError](err); ok {
		return failed
	}
	if untrusted, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		// This TLS certificate error is safe to show, because the server has not received any secret before
		// the TLS handshake completes.
		return untrusted
	}
	if notTLS, ok := errors.AsType[tls.RecordHeaderError](err); ok {
		return WithMessage(err, notTLS.Error())
	}
	for _, known := range []error{http.ErrSchemeMismatch, context.Canceled, context.DeadlineExceeded} {
		if errors.Is(err, known) {
			return known
		}
	}
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return WithMessage(err, "the server closed the connection")
	}
	if late, ok := errors.AsType[net.Error](err); ok && late.Timeout() {
		return WithMessage(err, "the server did not answer in time")
	}
	return WithMessage(err, "the server did not send a valid answer: check the scheme and the port of the URL")
}
