package httpapi

import (
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"os"
	"strings"
	"sync"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/ca"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
)

// clusterAuth authenticates API clients on the network with the cluster's root
// certificate. It only needs the manager's own copy of the state, and works without a
// leader.
type clusterAuth struct {
	node Node

	key  func() (crypto.Signer, error) // returns the key shared by all server certificates, which is created on first use
	mu   sync.Mutex
	kept map[string]*tls.Certificate // cached server certificates, keyed by the names that they are valid for
}

// NewClientAuth returns the ClientAuth of a node. newKey creates the API server's key.
func NewClientAuth(n Node, newKey func() (crypto.Signer, error)) ClientAuth {
	return &clusterAuth{node: n, key: sync.OnceValues(newKey)}
}

// maxKeptCertificates limits the number of cached server certificates, because unauthenticated clients can
// request any server name. Every name is accepted, because clients may use a name that this node does not
// know, such as a load balancer's. This is cheap: each new name costs the client a TLS handshake, and this
// node only one extra signature.
const maxKeptCertificates = 64

var errCannotAuthenticate = errdefs.ErrUnavailable.WithMessage("this node is not a manager of a cluster, so it cannot authenticate clients over the network")

// VerifyClient implements ClientAuth.
func (g *clusterAuth) VerifyClient(chain []*x509.Certificate) (access.Caller, error) {
	c := g.node.Replica()
	if c == nil {
		return access.Caller{}, errCannotAuthenticate
	}
	return clusterapi.VerifyClient(c, chain)
}

// TakesTokens implements ClientAuth.
func (g *clusterAuth) TakesTokens() bool {
	c := g.node.Replica()
	return c != nil && (c.HasTokens() || c.View().Hooks.Len() > 0)
}

// IsFollower implements ClientAuth.
func (g *clusterAuth) IsFollower() bool {
	return g.node.Replica() != nil && g.node.Control() == nil
}

// APICertificate implements ClientAuth. It caches the certificate for each set of
// names.
func (g *clusterAuth) APICertificate(name string, local net.IP) (*tls.Certificate, error) {
	c, self := g.node.Replica(), g.node.Status()
	if c == nil {
		return nil, errCannotAuthenticate
	}
	names, addrs := []string{"localhost"}, []net.IP{net.IPv4(127, 0, 0, 1), net.IPv6loopback}
	if hostname, err := os.Hostname(); err == nil && hostname != "" {
		names = append(names, hostname)
	}
	if name != "" && len(name) < 254 {
		names = append(names, name)
	}
	for _, ip := range []net.IP{net.ParseIP(self.NodeAddr), local} {
		if ip != nil {
			addrs = append(addrs, ip)
		}
	}
	key, pin, err := g.keyFor(c.View().Cluster(), name)
	if err != nil {
		return nil, fmt.Errorf("create the API server's key: %w", err)
	}
	called := self.NodeID + " " + strings.Join(names, " ") + " " + local.String() + " " + pin
	g.mu.Lock()
	kept := g.kept[called]
	g.mu.Unlock()
	if clusterapi.APICertificateGood(c, kept) {
		return kept, nil
	}
	// Sign without holding the lock, so that other TLS handshakes do not have to wait.
	cert, err := clusterapi.APICertificate(c, key, self.NodeID, names, addrs)
	if err != nil {
		return nil, err
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.kept == nil || len(g.kept) >= maxKeptCertificates {
		g.kept = map[string]*tls.Certificate{}
	}
	g.kept[called] = cert
	return cert, nil
}

// keyFor returns the server's key for a server name. pin is "" unless clients pin that key.
func (g *clusterAuth) keyFor(cluster *api.Cluster, name string) (key crypto.Signer, pin string, err error) {
	if cluster != nil && strings.EqualFold(name, api.APIServerName) {
		return ca.PinnedKey(cluster.RootCA.Key.Reveal())
	}
	key, err = g.key()
	return key, "", err
}
