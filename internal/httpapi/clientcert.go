package httpapi

import (
	"net/http"
	"time"

	"go.uber.org/zap"

	"shoal/cluster/clusterapi"
	"shoal/internal/api"
)

// clientCert issues a certificate that lets a client use the API over the network.
func (s *server) clientCert(w http.ResponseWriter, r *request) error {
	var req api.ClientCertRequest
	if err := readJSON(w, r.Request, &req); err != nil {
		return err
	}
	cert, err := clusterapi.SignClient(r.Context(), r.control, []byte(req.Request), api.TokenRequest{
		Name: req.Name, Role: req.Role, Stacks: req.Stacks, Allow: req.Allow, Expiry: req.Expiry,
	})
	if err != nil {
		return err
	}
	s.log.Info("client certificate issued for the API", zap.String("client", cert.Name), zap.Time("until", cert.Expires.Truncate(time.Second)))
	s.note(r.Context(), "issue", "client certificate", cert.Name)
	return writeJSON(w, http.StatusCreated, api.ClientCert{Cert: string(cert.Cert), CA: string(cert.Roots), Expires: cert.Expires, Name: cert.Name})
}
