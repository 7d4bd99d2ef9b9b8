package engine

import (
	"fmt"
	"net/http"
)

// apiError is an error with an HTTP status. Other errors have status 500. The texts are those of Docker, to the letter,
// because clients match some of them.
type apiError struct {
	status int
	text   string
}

func (e *apiError) Error() string { return e.text }

func failure(status int, format string, args ...any) error {
	return &apiError{status: status, text: fmt.Sprintf(format, args...)}
}

func notModified() error { return &apiError{status: http.StatusNotModified} }

func invalid(format string, args ...any) error {
	return failure(http.StatusBadRequest, format, args...)
}

func forbidden(format string, args ...any) error {
	return failure(http.StatusForbidden, format, args...)
}

func notFound(format string, args ...any) error { return failure(http.StatusNotFound, format, args...) }

func conflict(format string, args ...any) error { return failure(http.StatusConflict, format, args...) }

func internalError(format string, args ...any) error {
	return failure(http.StatusInternalServerError, format, args...)
}

func notImplemented(format string, args ...any) error {
	return failure(http.StatusNotImplemented, format, args...)
}
