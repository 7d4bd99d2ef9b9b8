package httpapi

import (
	"net/http"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/registry"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/parse"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
)

// wantsReasons reports whether the API client asks for a machine-readable reason next to the status of each
// node, service or task. Other clients do not get these reasons, because the inspect commands print every
// field of the response.
func (r *request) wantsReasons() bool {
	return parse.QueryFlag(r.URL.Query().Get(api.ReasonsParameter))
}

func (s *server) nodeList(w http.ResponseWriter, r *request) error {
	if r.wantsReasons() {
		return list(clusterapi.NodesWithReasons)(w, r)
	}
	return list(clusterapi.Nodes)(w, r)
}

func (s *server) nodeUpdate(w http.ResponseWriter, r *request) error {
	var spec swarm.NodeSpec
	if err := readJSON(w, r.Request, &spec); err != nil {
		return err
	}
	version, err := r.objectVersion("node")
	if err != nil {
		return err
	}
	return clusterapi.UpdateNode(r.Context(), r.control, r.vars["id"], version, spec)
}

func (s *server) nodeRemove(_ http.ResponseWriter, r *request) error {
	force, err := r.flag("force")
	if err != nil {
		return err
	}
	return clusterapi.RemoveNode(r.Context(), r.control, r.vars["id"], force)
}

func (s *server) serviceList(w http.ResponseWriter, r *request) error {
	f, err := r.filters()
	if err != nil {
		return err
	}
	status := false
	if !r.version.less(version{1, 41}) {
		if status, err = r.strictFlag("status"); err != nil {
			return err
		}
	}
	if r.wantsReasons() {
		services, err := serviceapi.ListWithReasons(r.control, f, status)
		return respond(w, services, err)
	}
	services, err := serviceapi.List(r.control, f, status)
	if err != nil {
		return err
	}
	out := make([]any, len(services))
	for i, svc := range services {
		out[i] = shownService(r.version, svc)
	}
	return writeJSON(w, http.StatusOK, out)
}

func (s *server) serviceInspect(w http.ResponseWriter, r *request) error {
	defaults, err := r.strictFlag("insertDefaults")
	if err != nil {
		return err
	}
	svc, err := serviceapi.GetWithReason(r.control, r.vars["id"], defaults)
	if err != nil {
		return err
	}
	if r.wantsReasons() {
		return writeJSON(w, http.StatusOK, svc)
	}
	return writeJSON(w, http.StatusOK, shownService(r.version, svc.Service))
}

func (s *server) serviceCreate(w http.ResponseWriter, r *request) error {
	spec, err := readServiceSpec(w, r)
	if err != nil {
		return err
	}
	r.subject = &spec.Annotations
	id, err := serviceapi.Create(r.Context(), r.control, spec, r.Header.Get(registry.AuthHeader))
	if err != nil {
		return err
	}
	return writeJSON(w, http.StatusCreated, struct {
		ID       string
		Warnings []string `json:",omitempty"` // Docker omits this field if there are no warnings.
	}{id, append(serviceapi.Warnings(r.Context(), r.control, id), serviceapi.ScaleWarnings(r.control, id, &spec)...)})
}

func (s *server) serviceUpdate(w http.ResponseWriter, r *request) error {
	u := serviceapi.UpdateRequest{RegistryAuth: r.Header.Get(registry.AuthHeader)}
	var err error
	if u.Spec, err = readServiceSpec(w, r); err != nil {
		return err
	}
	if u.Version, err = r.objectVersion("service"); err != nil {
		return err
	}
	if u.RegistryAuthFrom, err = r.query("registryAuthFrom"); err != nil {
		return err
	}
	rollback, err := r.query("rollback")
	if err != nil {
		return err
	}
	switch rollback {
	case "", "none":
	case "previous":
		u.Rollback = true
	default:
		return invalid("unrecognized rollback option %s", rollback)
	}
	if !u.Rollback {
		stored, err := serviceapi.SpecAt(r.control, r.vars["id"], u.Version)
		if err != nil {
			return err
		}
		keepNewer(r.version, api.ServiceFields, &u.Spec, stored)
		keepUnreadable(r.version, &u.Spec, stored)
	}
	if err := serviceapi.Update(r.Context(), r.control, r.vars["id"], u); err != nil {
		return err
	}
	return writeJSON(w, http.StatusOK, swarm.ServiceUpdateResponse{
		Warnings: append(serviceapi.Warnings(r.Context(), r.control, r.vars["id"]), serviceapi.ScaleWarnings(r.control, r.vars["id"], &u.Spec)...),
	})
}

func (s *server) serviceRemove(_ http.ResponseWriter, r *request) error {
	return serviceapi.Remove(r.Context(), r.control, r.vars["id"])
}

func (s *server) taskList(w http.ResponseWriter, r *request) error {
	if r.wantsReasons() {
		return list(serviceapi.TasksWithReasons)(w, r)
	}
	f, err := r.filters()
	if err != nil {
		return err
	}
	tasks, err := serviceapi.Tasks(r.control, f)
	if err != nil {
		return err
	}
	out := make([]any, len(tasks))
	for i, t := range tasks {
		out[i] = shownTask(r.version, t, serviceapi.TaskSwap(r.control, t.ID))
	}
	return writeJSON(w, http.StatusOK, out)
}

func (s *server) taskInspect(w http.ResponseWriter, r *request) error {
	t, err := serviceapi.Task(r.control, r.vars["id"])
	if errdefs.IsNotFound(err) {
		if removed, ok := s.loggedTasks.find(r.control, r.vars["id"]); ok {
			return writeJSON(w, http.StatusOK, removed)
		}
	}
	if err != nil {
		return err
	}
	return writeJSON(w, http.StatusOK, shownTask(r.version, t, serviceapi.TaskSwap(r.control, t.ID)))
}

func (s *server) refuse(what string) func(http.ResponseWriter, *request) error {
	return func(http.ResponseWriter, *request) error {
		return errdefs.ErrNotImplemented.WithMessage(what + " not supported by this version of shoal")
	}
}
