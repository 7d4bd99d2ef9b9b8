package redact

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"regexp"
	"strconv"
	"strings"
)

// A server that has got a secret can repeat it in any encoding, and in any part of its answer. No search finds all of
// these, so the functions of this file keep nothing of an answer but its status code.

// WithMessage returns an error with another message. errors.Is and errors.As still find the cause.
func WithMessage(cause error, message string) error {
	return &reworded{message, func() error { return cause }}
}

type reworded struct {
	message string
	cause   func() error // a function, so that %#v does not print the cause
}

func (e *reworded) Error() string { return e.message }
func (e *reworded) Unwrap() error { return e.cause() }

// HTTPStatus returns a status code with its standard text. http.Response.Status has a text that the server chose.
func HTTPStatus(code int) string {
	return strings.TrimSpace(strconv.Itoa(code) + " " + http.StatusText(code))
}

// ConnectionError returns why a request has got no valid answer, without the URL and without text of the server.
// Go's clients quote what they cannot parse, so only known kinds of errors keep their message.
func ConnectionError(err error) error {
	if failed, ok := errors.AsType[*net.OpError](err); ok {
		return failed
	}
	if untrusted, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return untrusted // the server has got no secret yet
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

var (
	storedStatus = regexp.MustCompile(`^(?:\S+: |it answered )([1-5]\d\d)\b`)
	storedDial   = regexp.MustCompile(`^(?:\S+: )?dial (?:tcp|udp|unix)`)
)

// StoredProblem returns what is safe to show of a problem that an earlier release has stored, which may quote the
// answer of a server.
func StoredProblem(text string) string {
	if text == "" || storedDial.MatchString(text) {
		return text
	}
	if found := storedStatus.FindStringSubmatch(text); found != nil {
		return "the server answered with status " + found[1]
	}
	return "the last attempt failed"
}
