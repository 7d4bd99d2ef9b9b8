package httpapi

import (
	"net/http"

	"github.com/docker/docker/api/types/filters"

	"github.com/shoal-cluster/shoal/service/control"
)

// Some endpoints of Docker's API only call one cluster operation and respond with its result. The following
// functions build the HTTP handlers for these endpoints.

// find returns a handler for an operation that looks up the object named in the URL path.
func find[A any](operation func(*control.Control, string) (A, error)) handler {
	return func(w http.ResponseWriter, r *request) error {
		found, err := operation(r.control, r.named())
		return respond(w, found, err)
	}
}

// list returns a handler for an operation that takes filters and returns a list.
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

// named returns the name of the object in the URL path, which is the value of the path's only variable.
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

// done responds with 204 No Content if an operation without a result succeeded. Otherwise it returns the
// operation's error.
func done(w http.ResponseWriter, err error) error {
	if err == nil {
		w.WriteHeader(http.StatusNoContent)
	}
	return err
}
