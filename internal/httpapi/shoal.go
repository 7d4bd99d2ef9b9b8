package httpapi

import (
	"net/http"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/service/control/feature"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
)

// This file has the endpoints for features that Docker's API does not have. They are under /shoal/, which
// Docker clients never use.

// serveMonitor serves Prometheus requests on the API port in the same way as on the dedicated metrics port.
func (s *server) serveMonitor(w http.ResponseWriter, r *request) error {
	q := r.Clone(r.Context())
	_, q.URL.Path, _ = splitVersion(r.URL.Path)
	s.monitor.ServeHTTP(w, q)
	return nil
}

// serveConsole serves the web UI. Each page fetches its data from the API separately, with the viewer's permissions.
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

// diagnose runs the doctor checks on this node. This endpoint is not part of Docker's API.
func (s *server) diagnose(r *request, _ feature.Path) ([]endpoint.Finding, error) {
	return s.doctor.Diagnose(r.Context()), nil
}

// clientCert issues a certificate that lets a client use the API over the network.
func (s *server) clientCert(r *request, in feature.Body[api.ClientCertRequest]) (api.ClientCert, error) {
	req := in.Body
	cert, err := clusterapi.SignClient(r.Context(), r.control, []byte(req.Request), api.TokenRequest{
		Name: req.Name, Role: req.Role, Stacks: req.Stacks, Allow: req.Allow, Expiry: req.Expiry,
	})
	if err != nil {
		return api.ClientCert{}, err
	}
	s.log.Info("client certificate issued for the API",
		zap.String("client", cert.Name), zap.Time("until", cert.Expires.Truncate(time.Second)))
	s.note(r.Context(), "issue", "client certificate", cert.Name)
	return api.ClientCert{Cert: string(cert.Cert), CA: string(cert.Roots), Expires: cert.Expires, Name: cert.Name}, nil
}
