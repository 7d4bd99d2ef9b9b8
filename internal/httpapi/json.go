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
	"strings"

	"github.com/containerd/errdefs"

	"shoal/internal/api"
	"shoal/internal/leanjson"
)

// maxBody limits the body of requests about the cluster. Bodies for the engine are not
// limited here.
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

// decodeKnown decodes a body and reports whether that is all: nearly all requests are a single value
// without unknown fields, which checkFields would take several times as long to find out.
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
		return errTooLarge{}
	case errors.Is(err, io.EOF):
		return invalid("invalid JSON: got EOF while reading request body")
	}
	return invalid("invalid JSON: %v", err)
}

// errTooLarge is a type of its own because errdefs has no kind for it.
type errTooLarge struct{}

func (errTooLarge) Error() string {
	return fmt.Sprintf("request body too large: at most %d bytes", maxBody)
}

func writeJSON(w http.ResponseWriter, status int, v any) error {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	enc := json.NewEncoder(w)
	enc.SetEscapeHTML(false)
	return enc.Encode(v)
}

// writeError answers in Docker's format. The content type has no charset, because
// clients compare the whole header.
func writeError(w http.ResponseWriter, err error) {
	_ = writeJSON(w, statusOf(err), map[string]string{"message": plain(err.Error())}) // fails only if the client disconnected
}

// kinds are the texts that errdefs appends to wrapped errors. Clients do not need them,
// as they get the status.
var kinds = []error{
	errdefs.ErrInvalidArgument, errdefs.ErrNotFound, errdefs.ErrAlreadyExists, errdefs.ErrPermissionDenied,
	errdefs.ErrUnauthenticated, errdefs.ErrFailedPrecondition, errdefs.ErrConflict, errdefs.ErrUnavailable, errdefs.ErrDataLoss,
}

// plain returns a message without these texts at its end.
func plain(msg string) string {
	for _, k := range kinds {
		if cut, ok := strings.CutSuffix(msg, ": "+k.Error()); ok && cut != "" {
			return plain(cut)
		}
	}
	return msg
}

// statusOf converts kinds of errors to HTTP status codes. Nothing else does.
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
	return errdefs.ErrInvalidArgument.WithMessage(fmt.Sprintf(format, args...))
}

func unavailable(format string, args ...any) error {
	return errdefs.ErrUnavailable.WithMessage(fmt.Sprintf(format, args...))
}
