package httpapi

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"reflect"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/badinput"
	"github.com/shoal-cluster/shoal/cluster/lib/leanjson"
	"github.com/shoal-cluster/shoal/service/control/feature"
)

// maxBody is the size limit for the body of API requests about the cluster. The limit does not apply to
// requests that are forwarded to Docker Engine.
const maxBody = api.MaxBody

// readJSON decodes the request's body, and checks it for unknown fields (see strict.go). As in
// Docker, a missing body is an empty object.
func readJSON(w http.ResponseWriter, r *http.Request, into any) error {
	contentType := r.Header.Get("Content-Type")
	if r.Body == nil || r.ContentLength == 0 {
		return nil
	}
	if media, _, err := mime.ParseMediaType(contentType); err != nil {
		return invalid("malformed Content-Type header (%s): %v", contentType, err)
	} else if media != "application/json" {
		return invalid("unsupported Content-Type header (%s): must be 'application/json'", contentType)
	}
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxBody))
	if err != nil {
		return badJSON(err)
	}
	if leanjson.Read(body, into) || decodeKnown(body, into) {
		return nil
	}
	dec := json.NewDecoder(bytes.NewReader(body))
	var raw json.RawMessage
	if err := dec.Decode(&raw); err != nil {
		return badJSON(err)
	}
	if err := json.Unmarshal(raw, into); err != nil {
		return badJSON(err)
	}
	if _, err := dec.Token(); !errors.Is(err, io.EOF) {
		return invalid("unexpected content after JSON")
	}
	return checkFields(r.URL.Path, raw, reflect.TypeOf(into))
}

// decodeKnown is the fast path for decoding a request body. It reports whether the body is a single JSON
// value without unknown fields. That is true for nearly all requests, and checkFields would take several
// times as long to confirm it.
func decodeKnown(body []byte, into any) bool {
	dec := json.NewDecoder(bytes.NewReader(body))
	dec.DisallowUnknownFields()
	if dec.Decode(into) != nil {
		return false
	}
	_, err := dec.Token()
	return errors.Is(err, io.EOF)
}

func badJSON(err error) error {
	var large *http.MaxBytesError
	switch {
	case errors.As(err, &large):
		return errTooLarge{maxBody}
	case errors.Is(err, io.EOF):
		return invalid("invalid JSON: got EOF while reading request body")
	}
	return invalid("invalid JSON: %v", err)
}

// errTooLarge is the error for a request body that is too large. It is a separate type because errdefs has no
// matching error kind.
type errTooLarge struct{ limit int }

func (e errTooLarge) Error() string {
	return fmt.Sprintf("request body too large: at most %d bytes", e.limit)
}

// writeJSON sends a response, without the values that the caller may not see.
func writeJSON(w http.ResponseWriter, status int, v any) error {
	if held, ok := w.(*restrictedWriter); ok && held.mask != nil {
		v = held.mask(v)
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	enc := json.NewEncoder(w)
	enc.SetEscapeHTML(false)
	return enc.Encode(v)
}

// writeError answers in Docker's format, with the error's reason as additional fields. The content type has no
// charset, because clients compare the whole header.
func writeError(w http.ResponseWriter, err error) {
	body := api.ErrorResponse{Message: feature.PlainMessage(err.Error())}
	if reason := api.ErrorReason(err); reason != nil {
		body.Reason = *reason
	}
	_ = writeJSON(w, statusOf(err), body) // fails only if the client disconnected
}

// statusOf converts an error to an HTTP status code. It is the only place that does this conversion.
func statusOf(err error) int {
	var refused *clusterRefusal
	switch {
	case errors.As(err, &refused):
		return refused.answer.status
	case errors.As(err, new(errTooLarge)), errors.As(err, new(errCallTooLarge)):
		return http.StatusRequestEntityTooLarge
	case errdefs.IsNotFound(err):
		return http.StatusNotFound
	case errdefs.IsInvalidArgument(err), errdefs.IsFailedPrecondition(err), errdefs.IsOutOfRange(err):
		return http.StatusBadRequest
	case errdefs.IsAlreadyExists(err), errdefs.IsConflict(err):
		return http.StatusConflict
	case errdefs.IsUnauthorized(err):
		return http.StatusUnauthorized
	case errdefs.IsPermissionDenied(err):
		return http.StatusForbidden
	case errdefs.IsNotImplemented(err):
		return http.StatusNotImplemented
	case errdefs.IsUnavailable(err):
		return http.StatusServiceUnavailable
	}
	return http.StatusInternalServerError
}

func invalid(format string, args ...any) error {
	return badinput.Errorf(format, args...)
}

func unavailable(format string, args ...any) error {
	return errdefs.ErrUnavailable.WithMessage(fmt.Sprintf(format, args...))
}
