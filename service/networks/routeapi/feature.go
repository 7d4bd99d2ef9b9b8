package routeapi

import (
	"context"

	"github.com/shoal-cluster/shoal/cluster/acme"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/rpc"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/control/feature"
)

// Feature returns the part of the daemon that manages the routes and certificates of the built-in reverse proxy.
func Feature(domains *Hosts, certificates *acme.Manager, publisher *acme.Publisher) feature.Feature {
	changes := func(_ context.Context, _ *control.Control, have []string) (api.CertificateChanges, error) {
		return publisher.Changes(have)
	}
	answer := func(ctx context.Context, _ *control.Control, q CertificateQuestion) (CertificateAnswer, error) {
		return answerCertificate(ctx, certificates, q)
	}
	return feature.Feature{
		Endpoints: []feature.Handler{
			feature.Show(endpoint.HTTPRoutes, HTTPRoutes),
			feature.Handle(endpoint.HTTPRootCertificate, handleRoot),
			feature.SetFor(endpoint.BeginHTTPMaintenance, BeginMaintenance),
			feature.Act(endpoint.EndHTTPMaintenance, EndMaintenance),
			feature.Handle(endpoint.NodeProxyStatus, proxyStatus),
			feature.Show(endpoint.DNSProviders, DNSProviders),
			feature.Set(endpoint.SetDNSProvider, SetDNSProvider),
			feature.Act(endpoint.RemoveDNSProvider, RemoveDNSProvider),
		},
		NodeCalls: []feature.NodeCall{feature.Answer(CertificateCall, answer), feature.Answer(CertificateChangesCall, changes)},
		Jobs: []feature.Job{
			{Name: "route domains", Run: feature.WithoutControl(domains.Run)},
			{Name: "route errors", Run: WatchTraffic},
			{Name: "certificates", Run: feature.WithoutControl(certificates.Run)},
			{Name: "certificate distribution", Run: feature.WithoutControl(publisher.Run)},
		},
	}
}

// handleRoot returns the root CA certificate that signs the certificates that the cluster issues for HTTP routes.
func handleRoot(ctx context.Context, c *control.Control, _ feature.Path) (endpoint.Certificate, error) {
	root, err := HTTPRoot(ctx, c)
	return endpoint.Certificate{PEM: root}, err
}

// CertificateChangesCall is the RPC with which a node gets the certificates of all routes. The request lists the
// fingerprints of the certificates that the node has.
var CertificateChangesCall = rpc.Call[[]string, api.CertificateChanges]{
	Path: "/shoal/certificate-changes", Who: rpc.Nodes, Where: rpc.Leader, Unreadable: "unreadable list of certificates",
}

// CertificateCall is the RPC with which a node's built-in reverse proxy requests a TLS certificate or an ACME
// challenge response from the leader.
var CertificateCall = rpc.Call[CertificateQuestion, CertificateAnswer]{
	Path: "/shoal/certificate", Who: rpc.Nodes, Where: rpc.Leader, Unreadable: "unreadable question for a certificate",
}

// CertificateQuestion is a request from a node's built-in reverse proxy to the leader. It asks either for the
// TLS certificate of a domain or for the response to an ACME challenge from a certificate authority (CA).
type CertificateQuestion struct {
	Name     string
	Protocol string `json:",omitempty"` // see router.Certificates
	Token    string `json:",omitempty"` // Token is the token of an ACME challenge. It is empty in a request for a certificate.
}

// CertificateAnswer is the leader's response when a node's built-in reverse proxy requests a TLS certificate
// or an ACME challenge response.
type CertificateAnswer struct {
	acme.Answer
	Challenge string `json:",omitempty"`
}

// answerCertificate handles a request from a node's reverse proxy for a TLS certificate or an ACME challenge
// response.
func answerCertificate(ctx context.Context, certificates *acme.Manager, q CertificateQuestion) (a CertificateAnswer, err error) {
	if q.Token != "" {
		a.Challenge, err = certificates.Challenge(ctx, q.Name, q.Token)
	} else {
		a.Answer, err = certificates.Certificate(ctx, q.Name, q.Protocol)
	}
	return a, err
}
