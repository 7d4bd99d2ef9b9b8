package httpapi

import (
	"context"
	"net/http"

	"github.com/docker/docker/api/types/filters"

	"shoal/internal/control"
)

// Most endpoints pass a request on to one operation, and answer with its result. The following functions make
// their handlers: T is what is sent, and A the answer.

// show is for operations that need nothing of the request.
func show[A any](operation func(*control.Control) A) handler {
	return func(w http.ResponseWriter, r *request) error {
		return writeJSON(w, http.StatusOK, operation(r.control))
	}
}

// find is for operations on the object that the path names.
func find[A any](operation func(*control.Control, string) (A, error)) handler {
	return func(w http.ResponseWriter, r *request) error {
		found, err := operation(r.control, r.named())
		return respond(w, found, err)
	}
}

// list is for operations that take filters.
func list[A any](operation func(*control.Control, filters.Args) ([]A, error)) handler {
	return func(w http.ResponseWriter, r *request) error {
		f, err := r.filters()
		if err != nil {
			return err
		}
		found, err := operation(r.control, f)
		return respond(w, found, err)
	}
}

// submit is for operations that answer to what is sent.
func submit[T, A any](operation func(context.Context, *control.Control, T) (A, error)) handler {
	return func(w http.ResponseWriter, r *request) error {
		var sent T
		if err := readJSON(w, r.Request, &sent); err != nil {
			return err
		}
		found, err := operation(r.Context(), r.control, sent)
		return respond(w, found, err)
	}
}

// submitFor is like submit, for operations on the object that the path names.
func submitFor[T, A any](operation func(context.Context, *control.Control, string, T) (A, error)) handler {
	return func(w http.ResponseWriter, r *request) error {
		return submit(func(ctx context.Context, c *control.Control, sent T) (A, error) {
			return operation(ctx, c, r.named(), sent)
		})(w, r)
	}
}

// act is for operations on the object that the path names, if they return nothing.
func act(operation func(context.Context, *control.Control, string) error) handler {
	return func(w http.ResponseWriter, r *request) error {
		return done(w, operation(r.Context(), r.control, r.named()))
	}
}

// named returns what the path names: the value of its only variable.
func (r *request) named() string {
	for _, name := range r.vars {
		return name
	}
	return ""
}

// respond sends the result of an operation, or returns its error.
func respond(w http.ResponseWriter, result any, err error) error {
	if err != nil {
		return err
	}
	return writeJSON(w, http.StatusOK, result)
}

// done answers that an operation without a result has succeeded, or returns its error.
func done(w http.ResponseWriter, err error) error {
	if err == nil {
		w.WriteHeader(http.StatusNoContent)
	}
	return err
}
