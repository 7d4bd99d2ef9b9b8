package ca

import (
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net"
	"net/url"
	"time"

	"github.com/containerd/errdefs"
)

// The remote API uses certificates from the same certificate authority as the nodes, but with roles that no
// node can have. As a result, API certificates are not accepted on the port between nodes, and node
// certificates are not accepted by the API.
const (
	roleClient Role = "shoal-client"
	roleAPI    Role = "shoal-api"
)

// Client identifies the owner of an API client certificate.
type Client struct {
	Name string // the client's name, which is used only for display
	// Token is the ID of the token that defines the client's permissions. It is empty if the client has no token.
	Token string
}

// tokenScheme is the scheme of the URI that holds the token ID in a client certificate: shoal-token:ID.
const tokenScheme = "shoal-token"

func (c Client) uris() []*url.URL {
	if c.Token == "" {
		return nil
	}
	return []*url.URL{{Scheme: tokenScheme, Opaque: c.Token}}
}

// SignClient issues a certificate for an API client.
func (r *Root) SignClient(csrPEM []byte, c Client, clusterID string, validity time.Duration, now time.Time) (certPEM []byte, err error) {
	pub, err := requestKey(csrPEM)
	if err != nil {
		return nil, err
	}
	der, err := r.issue(pub, Identity{NodeID: c.Name, Role: roleClient, ClusterID: clusterID}, &x509.Certificate{
		NotBefore: now.Add(-backdate), NotAfter: now.Add(validity),
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
		URIs:        c.uris(),
	})
	if err != nil {
		return nil, fmt.Errorf("sign certificate of client %s: %w", c.Name, err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), nil
}

// NewServerKey creates a key for a node's API certificates.
func NewServerKey() (crypto.Signer, error) { return newKey() }

// ServerCertificate issues the certificate for a node's API server. The certificate is valid for the host
// names and IP addresses that clients connect to.
func (r *Root) ServerCertificate(
	key crypto.Signer,
	nodeID, clusterID string,
	names []string,
	addrs []net.IP,
	validity time.Duration,
	now time.Time,
) (*tls.Certificate, error) {
	der, err := r.issue(key.Public(), Identity{NodeID: nodeID, Role: roleAPI, ClusterID: clusterID}, &x509.Certificate{
		NotBefore: now.Add(-backdate), NotAfter: now.Add(validity),
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
		DNSNames:    names, IPAddresses: addrs,
	})
	if err != nil {
		return nil, fmt.Errorf("sign the API server certificate: %w", err)
	}
	leaf, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, fmt.Errorf("parse the newly signed API server certificate: %w", err)
	}
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key, Leaf: leaf}, nil
}

// VerifyClient checks that a client certificate chain is valid for the cluster's API, and returns the
// client's identity.
func VerifyClient(chain []*x509.Certificate, rootsPEM []byte, clusterID string, now time.Time) (Client, error) {
	if len(chain) == 0 {
		return Client{}, ErrNoCertificate
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(rootsPEM) {
		return Client{}, fmt.Errorf("no trusted root certificate: %w", errdefs.ErrFailedPrecondition)
	}
	s := chain[0].Subject
	if len(s.OrganizationalUnit) != 1 || len(s.Organization) != 1 || s.OrganizationalUnit[0] != string(roleClient) || s.Organization[0] != clusterID {
		return Client{}, fmt.Errorf("certificate of %q is not a client certificate of this cluster: %w", s.CommonName, errdefs.ErrUnauthenticated)
	}
	if _, err := verifyChain(chain, roots, x509.ExtKeyUsageClientAuth, now); err != nil {
		return Client{}, fmt.Errorf("certificate of client %q: %w: %w", s.CommonName, err, errdefs.ErrUnauthenticated)
	}
	c := Client{Name: s.CommonName}
	for _, u := range chain[0].URIs {
		if u.Scheme == tokenScheme {
			c.Token = u.Opaque
		}
	}
	return c, nil
}
