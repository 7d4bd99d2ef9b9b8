package api

import (
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"strings"
)

// reasonError is an error that has a reason.
type reasonError struct {
	error
	reason Reason
}

func (e *reasonError) Unwrap() error { return e.error }

// WithReason attaches a reason to an error without changing the error's text or kind. The reason reaches the callers of
// the API and other nodes, which read it with ReasonOf.
func WithReason(err error, reason Reason) error { return &reasonError{err, reason} }

// WithCode is like WithReason, for a reason without fields.
func WithCode(err error, code ReasonCode) error { return WithReason(err, Reason{Code: code}) }

// WithSentReason is like WithReason, for an error of another process. sent is nil if that process has sent no reason.
func WithSentReason(err error, sent *Reason) error {
	if sent == nil {
		return err
	}
	return WithReason(err, *sent)
}

// ErrorReason returns the reason that is attached to an error, or nil. It is for code that stores or sends the reason.
// Code that decides something calls ReasonOf.
func ErrorReason(err error) *Reason {
	if e, ok := errors.AsType[*reasonError](err); ok {
		return &e.reason
	}
	return nil
}

// ReasonOf returns the reason for an error. It also works for the errors of Docker's client, which have only a text.
// The code is empty if the error is nil or has no known reason.
func ReasonOf(err error) Reason {
	if all := ReasonsOf(err); len(all) > 0 {
		return all[0]
	}
	return Reason{}
}

// ReasonsOf is like ReasonOf, but returns a reason for each of several errors that were joined.
func ReasonsOf(err error) (all []Reason) {
	if err == nil {
		return nil
	}
	for inner := err; inner != nil; inner = errors.Unwrap(inner) {
		switch inner := inner.(type) { //nolint:errorlint // This loop unwraps the error itself, to visit every branch.
		case *reasonError:
			return []Reason{inner.reason}
		case interface{ Unwrap() []error }:
			for _, branch := range inner.Unwrap() {
				all = append(all, ReasonsOf(branch)...)
			}
		}
	}
	if len(all) > 0 {
		return all
	}
	for line := range strings.SplitSeq(err.Error(), "\n") {
		if r := errorReasonFromText(line); r.Code != "" {
			all = append(all, r)
		}
	}
	return all
}

// KindStack is the kind of a stack in a Reason. A stack is not stored: it consists of the objects with its StackLabel.
const KindStack Kind = "stack"

// NotFound returns the reason for an error about an object that does not exist.
func NotFound(kind Kind, name string) Reason {
	return Reason{Code: ReasonNotFound, Kind: kind, Name: name}
}

// ErrorResponse is the body of an error response of the API: Docker's message, and the fields of the error's reason.
type ErrorResponse struct {
	Message string `json:"message"`
	Reason
}

// SentReason returns the reason in the response, or nil.
func (r ErrorResponse) SentReason() *Reason {
	if r.Code == "" {
		return nil
	}
	return &r.Reason
}

// ReasonHeader carries the reason for an error between nodes, where the error itself is plain text. Its value is JSON
// with URL escapes, because a name may have characters that a header must not have.
const ReasonHeader = "Shoal-Reason"

// SetReasonHeader adds the reason for an error, if it has one, to the header or trailer of an HTTP message.
func SetReasonHeader(header http.Header, err error) {
	reason := ErrorReason(err)
	if reason == nil {
		return
	}
	if raw, err := json.Marshal(reason); err == nil {
		header.Set(ReasonHeader, url.QueryEscape(string(raw)))
	}
}

// HeaderReason returns the reason that SetReasonHeader has added, or nil if there is none or it is invalid.
func HeaderReason(header http.Header) *Reason {
	raw, err := url.QueryUnescape(header.Get(ReasonHeader))
	var reason Reason
	if err != nil || json.Unmarshal([]byte(raw), &reason) != nil || reason.Code == "" {
		return nil
	}
	return &reason
}
