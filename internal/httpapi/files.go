package httpapi

import (
	"context"
	"net/http"

	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/secrets"
)

// fileList returns a handler that lists secrets or configs. With versions=1, which is not part of Docker's
// API, the list includes their old versions.
func fileList[A any](list func(c *control.Control, f filters.Args, retired bool) ([]A, error)) handler {
	return func(w http.ResponseWriter, r *request) error {
		f, err := r.filters()
		if err != nil {
			return err
		}
		retired, err := r.ownFlag("versions")
		if err != nil {
			return err
		}
		files, err := list(r.control, f, retired)
		return respond(w, files, err)
	}
}

func fileCreate[T any](create func(context.Context, *control.Control, T) (id string, err error)) handler {
	return func(w http.ResponseWriter, r *request) error {
		var spec T
		if err := readJSON(w, r.Request, &spec); err != nil {
			return err
		}
		id, err := create(r.Context(), r.control, spec)
		if err != nil {
			return err
		}
		return writeJSON(w, http.StatusCreated, map[string]string{"ID": id})
	}
}

func (s *server) fileUpdate(kind api.Kind) func(http.ResponseWriter, *request) error {
	return func(w http.ResponseWriter, r *request) error {
		var sent swarm.SecretSpec // A SecretSpec also has all fields of a config.
		if err := readJSON(w, r.Request, &sent); err != nil {
			return err
		}
		if d := sent.Driver; kind == api.KindSecret && d != nil && d.Name != "" {
			return notSupported("Driver")
		}
		spec := swarm.ConfigSpec{Annotations: sent.Annotations, Data: sent.Data, Templating: sent.Templating}
		version, err := r.objectVersion(string(kind))
		if err != nil {
			return err
		}
		stored, err := secrets.Spec(r.control, kind, r.vars["id"])
		if err != nil {
			return err
		}
		keepNewer(r.version, fileFields, &spec, stored)
		return secrets.Update(r.Context(), r.control, kind, r.vars["id"], version, spec)
	}
}

// fileRemove returns a handler that removes a secret or config. It responds with status 204, as Docker does.
func (s *server) fileRemove(kind api.Kind) func(http.ResponseWriter, *request) error {
	return func(w http.ResponseWriter, r *request) error {
		return done(w, secrets.Remove(r.Context(), r.control, kind, r.vars["id"]))
	}
}
