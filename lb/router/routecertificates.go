package router

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"strings"
	"sync/atomic"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// SetCertificates gives the certificates of all routes to the proxy process, and to each process that follows it.
func (r *Router) SetCertificates(ctx context.Context, all api.TLSCertificates) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.certificates = all
	r.awaitsCertificates = r.awaitsCertificates && all == nil
	r.hasSentCertificates = false
	if r.want.nothing() {
		return nil // A new daemon may not know the routes yet, and must not stop the process.
	}
	return r.sync(ctx)
}

// AwaitCertificates closes the HTTPS port and fails the health path, from the next change of the routes until
// SetCertificates. Clients try another node after a refused connection, but not after a failed handshake.
func (r *Router) AwaitCertificates() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.awaitsCertificates = true
}

// servable returns the part of the desired configuration that the node has the certificates for.
func (r *Router) servable() wanted {
	want := r.want
	if r.awaitsCertificates {
		want.outOfService = true
		want.ports[1].Taken = cmp.Or(want.ports[1].Taken, "the HTTPS port is closed until a manager sends the certificates")
	}
	return want
}

func (r *Router) sendCertificates(ctx context.Context) error {
	if r.certificates == nil || r.hasSentCertificates {
		return nil
	}
	if err := r.control.call(ctx, "certificates", r.certificates, nil); err != nil {
		return fmt.Errorf("send the certificates to the reverse proxy process: %w", err)
	}
	r.hasSentCertificates = true
	return nil
}

// routeCertificates holds the certificates that the daemon has sent to the proxy process.
type routeCertificates struct {
	byName atomic.Pointer[map[string]*tls.Certificate]
}

func (c *routeCertificates) set(all api.TLSCertificates, complain func(format string, args ...any)) {
	parsed := make(map[string]*tls.Certificate, len(all))
	for name, one := range all {
		cert, err := tls.X509KeyPair([]byte(one.Chain), []byte(one.Key.Reveal()))
		if err != nil {
			complain("cannot read the certificate for %s: %v", name, err)
			continue
		}
		parsed[name] = &cert
	}
	c.byName.Store(&parsed)
}

func (c *routeCertificates) all() map[string]*tls.Certificate {
	if all := c.byName.Load(); all != nil {
		return *all
	}
	return nil
}

// get returns the certificate of the route that matches a server name. It returns nil if there is none, or if clients
// would not accept that certificate for the name.
func (c *routeCertificates) get(host string) *tls.Certificate {
	all := c.all()
	for _, name := range api.CertificateNames(host) {
		cert := all[name]
		switch {
		case cert == nil:
			continue
		case name == host || host == "":
			return cert
		case strings.Count(name, ".") == 1: // Clients refuse a wildcard for a top-level domain, such as *.test.
			return nil
		case cert.Leaf.VerifyHostname(host) != nil:
			return nil
		}
		return cert
	}
	return nil
}
