package httpapi

import (
	"net/http"

	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/clusterapi"
	"shoal/internal/api"
	"shoal/lb/routeapi"
	"shoal/service/serviceapi"
)

// Endpoints for features that Docker's API does not have. Docker's clients send nothing
// under /shoal/.

func (s *server) explain(w http.ResponseWriter, r *request) error {
	from, err := r.query("from")
	if err != nil {
		return err
	}
	var e api.Explanation
	if from != "" {
		e, err = serviceapi.ExplainConnection(r.control, from, r.vars["ref"])
	} else {
		e, err = serviceapi.Explain(r.control, r.vars["ref"])
	}
	return respond(w, e, err)
}

// httpRoot returns the root of the certificates that the cluster issues for HTTP routes.
func (s *server) httpRoot(w http.ResponseWriter, r *request) error {
	root, err := routeapi.HTTPRoot(r.Context(), r.control)
	return respond(w, struct{ PEM string }{root}, err)
}

// usage returns what the cluster's nodes and tasks use.
func (s *server) usage(w http.ResponseWriter, r *request) error {
	service, err := r.query("service")
	if err != nil {
		return err
	}
	u, err := serviceapi.Usage(r.Context(), r.control, service)
	return respond(w, u, err)
}

func (s *server) overview(w http.ResponseWriter, r *request) error {
	service, err := r.query("service")
	if err != nil {
		return err
	}
	o, err := serviceapi.Overview(r.control, service)
	return respond(w, o, err)
}

// usageHistory returns what services used over the last hour.
func (s *server) usageHistory(w http.ResponseWriter, r *request) error {
	service, err := r.query("service")
	if err != nil {
		return err
	}
	h, err := serviceapi.UsageHistory(r.Context(), r.control, service)
	return respond(w, h, err)
}

// disk returns what the cluster has on its nodes' disks.
func (s *server) disk(w http.ResponseWriter, r *request) error {
	if _, err := r.query("node"); err != nil {
		return err
	}
	d, err := serviceapi.Disk(r.Context(), r.control, r.URL.Query()["node"])
	return respond(w, d, err)
}

// paths returns how the nodes of a WireGuard network reach each other.
func (s *server) paths(w http.ResponseWriter, r *request) (err error) {
	var req clusterapi.PathsRequest
	if req.Filters, err = r.filters(); err != nil {
		return err
	}
	if req.Leader, err = r.flag("leader"); err != nil {
		return err
	}
	if req.Measure, err = r.flag("measure"); err != nil {
		return err
	}
	p, err := clusterapi.Paths(r.Context(), r.control, req)
	return respond(w, p, err)
}

// serveMonitor answers Prometheus as on the port for metrics.
func (s *server) serveMonitor(w http.ResponseWriter, r *request) error {
	q := r.Clone(r.Context())
	_, q.URL.Path, _ = splitVersion(r.URL.Path)
	s.monitor.ServeHTTP(w, q)
	return nil
}

// serveConsole answers browsers. What a page shows is asked from the API by itself, with the viewer's
// rights.
func (s *server) serveConsole(w http.ResponseWriter, r *request) error {
	if s.console == nil {
		return pageNotFound(w, r)
	}
	out, err := r.stream(w, routeOnly)
	if err != nil {
		return err
	}
	s.console.ServeHTTP(out, r.Request)
	return nil
}

func (s *server) rebalance(w http.ResponseWriter, r *request) error {
	dryRun, err := r.flag("dryRun")
	if err != nil {
		return err
	}
	moves, err := serviceapi.Rebalance(r.Context(), r.control, r.Form["service"], dryRun)
	return respond(w, moves, err)
}

func (s *server) rotateKeys(w http.ResponseWriter, r *request) error {
	return done(w, clusterapi.RotateKeys(r.Context(), r.control))
}

// servicePromote gives a service what its new version has changed.
func (s *server) servicePromote(w http.ResponseWriter, r *request) error {
	canary, err := r.query("canary")
	if err != nil {
		return err
	}
	if err := serviceapi.Promote(r.Context(), r.control, r.vars["id"], canary); err != nil {
		return err
	}
	return writeJSON(w, http.StatusOK, swarm.ServiceUpdateResponse{Warnings: serviceapi.Warnings(r.Context(), r.control, r.vars["id"])})
}

// serviceRollback returns a service to any stored revision. For the previous one,
// Docker's API has a parameter.
func (s *server) serviceRollback(w http.ResponseWriter, r *request) error {
	u := serviceapi.UpdateRequest{Rollback: true}
	var err error
	if u.Version, err = r.objectVersion("service"); err != nil {
		return err
	}
	if u.To, err = r.query("to"); err != nil {
		return err
	}
	if u.To == "" {
		return invalid("which revision to go back to is missing: to=NUMBER or to=NAME")
	}
	if err := serviceapi.Update(r.Context(), r.control, r.vars["id"], u); err != nil {
		return err
	}
	return writeJSON(w, http.StatusOK, swarm.ServiceUpdateResponse{Warnings: serviceapi.Warnings(r.Context(), r.control, r.vars["id"])})
}

func (s *server) registryLogin(w http.ResponseWriter, r *request) error {
	var l clusterapi.Login
	if err := readJSON(w, r.Request, &l); err != nil {
		return err
	}
	return clusterapi.SetRegistry(r.Context(), r.control, l)
}

func (s *server) quotaSet(w http.ResponseWriter, r *request) error {
	var change api.QuotaChange
	if err := readJSON(w, r.Request, &change); err != nil {
		return err
	}
	warnings, err := serviceapi.SetQuota(r.Context(), r.control, change)
	if err != nil {
		return err
	}
	return writeJSON(w, http.StatusOK, struct {
		Warnings []string `json:",omitempty"`
	}{warnings})
}
