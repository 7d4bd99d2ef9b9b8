package ca

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"shoal/internal/secret"
)

// Bundle is the key material of one node as stored on disk.
type Bundle struct {
	CAPEM   []byte // the trusted roots: one, or two during a root rotation
	CertPEM []byte // the node's certificate, then any intermediates
	KeyPEM  secret.Bytes
}

// Credentials is a node's identity in use. It can be replaced while connections are
// open: every handshake uses the current one.
type Credentials struct {
	current atomic.Pointer[material]
}

type material struct {
	bundle   Bundle
	identity Identity
	issuer   *x509.Certificate // the authority that signed the certificate
	cert     tls.Certificate
	roots    []*x509.Certificate
	pool     *x509.CertPool
}

// NewCredentials checks that the parts of a bundle belong together. It accepts an
// expired certificate: the node may still renew that by proving that it has the
// key.
func NewCredentials(b Bundle) (*Credentials, error) {
	c := &Credentials{}
	return c, c.Replace(b)
}

// Replace switches to a renewed bundle. Node and cluster must be the same; the role
// may change, as in a promotion.
func (c *Credentials) Replace(b Bundle) error {
	next, err := parseBundle(b)
	if err != nil {
		return err
	}
	if old := c.current.Load(); old != nil &&
		(old.identity.NodeID != next.identity.NodeID || old.identity.ClusterID != next.identity.ClusterID) {
		return fmt.Errorf("certificate is of node %s in cluster %s, this is node %s in cluster %s: %w",
			next.identity.NodeID, next.identity.ClusterID, old.identity.NodeID, old.identity.ClusterID, errdefs.ErrFailedPrecondition)
	}
	c.current.Store(next)
	return nil
}

func parseBundle(b Bundle) (*material, error) {
	roots, err := ParseCertificates(b.CAPEM)
	if err != nil {
		return nil, fmt.Errorf("read trusted roots: %w", err)
	}
	chain, err := ParseCertificates(b.CertPEM)
	if err != nil {
		return nil, fmt.Errorf("read node certificate: %w", err)
	}
	key, err := parseKey(b.KeyPEM.Reveal())
	if err != nil {
		return nil, fmt.Errorf("read node key: %w", err)
	}
	leaf := chain[0]
	if !samePublicKey(leaf.PublicKey, key.Public()) {
		return nil, fmt.Errorf("node key does not belong to the node certificate: %w", errdefs.ErrFailedPrecondition)
	}
	id, err := CertificateIdentity(leaf)
	if err != nil {
		return nil, err
	}
	m := &material{bundle: b, identity: id, roots: roots, pool: x509.NewCertPool()}
	for _, r := range roots {
		m.pool.AddCert(r)
	}
	// Verify at a time within its validity: an expired certificate is accepted
	// here.
	verified, err := verifyChain(chain, m.pool, x509.ExtKeyUsageAny, leaf.NotAfter)
	if err != nil {
		return nil, fmt.Errorf("node certificate is not signed by the trusted root: %w: %w", err, errdefs.ErrFailedPrecondition)
	}
	if len(verified[0]) < 2 {
		return nil, fmt.Errorf("node certificate is one of the trusted roots: %w", errdefs.ErrFailedPrecondition)
	}
	m.issuer = verified[0][1]

	m.cert = tls.Certificate{PrivateKey: key, Leaf: leaf}
	for _, c := range chain {
		m.cert.Certificate = append(m.cert.Certificate, c.Raw)
	}
	// The chain includes the roots, so that a node that has only a join token with
	// the root's digest can verify the server in the first handshake.
	for _, r := range roots {
		m.cert.Certificate = append(m.cert.Certificate, r.Raw)
	}
	return m, nil
}

func verifyChain(chain []*x509.Certificate, roots *x509.CertPool, usage x509.ExtKeyUsage, now time.Time) ([][]*x509.Certificate, error) {
	intermediates := x509.NewCertPool()
	for _, c := range chain[1:] {
		intermediates.AddCert(c)
	}
	return chain[0].Verify(x509.VerifyOptions{
		Roots:         roots,
		Intermediates: intermediates,
		CurrentTime:   now,
		KeyUsages:     []x509.ExtKeyUsage{usage},
	})
}

func (c *Credentials) Identity() Identity { return c.current.Load().identity }

// Expiry returns when the current certificate expires.
func (c *Credentials) Expiry() time.Time { return c.current.Load().cert.Leaf.NotAfter }

// Roots returns the trusted root certificates, the current one first.
func (c *Credentials) Roots() []*x509.Certificate { return c.current.Load().roots }

// Issuer returns the authority that signed the current certificate.
func (c *Credentials) Issuer() *x509.Certificate { return c.current.Load().issuer }

// TLSInfo describes the key material in the form that Docker's clients compare.
func (c *Credentials) TLSInfo() swarm.TLSInfo {
	m := c.current.Load()
	return swarm.TLSInfo{TrustRoot: string(encodeCertificates(m.roots...)), CertIssuerSubject: m.issuer.RawSubject, CertIssuerPublicKey: m.issuer.RawSubjectPublicKeyInfo}
}

// Bundle returns the current key material as stored on disk.
func (c *Credentials) Bundle() Bundle { return c.current.Load().bundle }

// ServerConfig returns the TLS configuration for the cluster port. A client
// certificate is verified if there is one; the listener decides what is open to
// clients without one.
func (c *Credentials) ServerConfig(protocols ...string) *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13,
		GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			m := c.current.Load()
			protocols := protocols
			for _, p := range hello.SupportedProtos {
				if slices.Contains(protocols, p) {
					protocols = []string{p} // the client's first choice, not ours
					break
				}
			}
			return &tls.Config{
				MinVersion:   tls.VersionTLS13,
				Certificates: []tls.Certificate{m.cert},
				ClientAuth:   tls.VerifyClientCertIfGiven,
				ClientCAs:    m.pool,
				NextProtos:   protocols,
				// A resumed session would keep using the old certificate after a
				// rotation or a removal.
				SessionTicketsDisabled: true,
				// Small records suit browsers; between nodes each costs a system call.
				DynamicRecordSizingDisabled: true,
			}, nil
		},
	}
}

// ClientConfig returns the TLS configuration for a connection to another node. The
// server is verified against the cluster's roots and then by identity, because its
// certificate names a node and not a host.
func (c *Credentials) ClientConfig(protocol string, expect Peer) *tls.Config {
	m := c.current.Load()
	config := m.strangerConfig(protocol, expect)
	// Only clients need the roots. A server would verify the signature with each again.
	own := m.cert
	own.Certificate = own.Certificate[:len(own.Certificate)-len(m.roots)]
	config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		// Send our certificate whatever authorities the server lists. Otherwise the
		// server reports "no certificate" when the cause is another cluster.
		return &own, nil
	}
	return config
}

// NoCertConfig is ClientConfig without a client certificate, for a node whose own
// has expired. The server is verified as usual. See Prove.
func (c *Credentials) NoCertConfig(protocol string, expect Peer) *tls.Config {
	return c.current.Load().strangerConfig(protocol, expect)
}

func (m *material) strangerConfig(protocol string, expect Peer) *tls.Config {
	return &tls.Config{
		MinVersion:                  tls.VersionTLS13,
		NextProtos:                  []string{protocol},
		DynamicRecordSizingDisabled: true,
		InsecureSkipVerify:          true, // replaced by VerifyConnection
		VerifyConnection: func(cs tls.ConnectionState) error {
			if len(cs.PeerCertificates) == 0 {
				return errNoPeerCertificate
			}
			if _, err := verifyChain(cs.PeerCertificates, m.pool, x509.ExtKeyUsageServerAuth, time.Now()); err != nil {
				return fmt.Errorf("verify peer: %w: %w", err, errdefs.ErrUnauthenticated)
			}
			id, err := CertificateIdentity(cs.PeerCertificates[0])
			if err != nil {
				return err
			}
			return expect.check(id, m.identity.ClusterID)
		},
	}
}

// JoinConfig returns the TLS configuration for a node that has only a join token.
// The node sends no data until the server has presented the root that the token
// pins, and a manager's certificate signed by it.
func JoinConfig(protocol string, token Token) *tls.Config {
	return pinnedConfig(protocol, func(cs tls.ConnectionState) error {
		_, err := PinnedRoot(&cs, token)
		return err
	})
}

// AnyNodeConfig is JoinConfig for a server that may be a worker, which must not get the token.
func AnyNodeConfig(protocol string, token Token) *tls.Config {
	return pinnedConfig(protocol, func(cs tls.ConnectionState) error {
		if _, err := PinnedRoot(&cs, token); !errors.Is(err, ErrNotManager) {
			return err
		}
		return nil
	})
}

// ErrNotManager means that a server is a node of the token's cluster, but a worker.
var ErrNotManager = errors.New("is not a manager; join through a manager")

func pinnedConfig(protocol string, verify func(tls.ConnectionState) error) *tls.Config {
	return &tls.Config{
		MinVersion:                  tls.VersionTLS13,
		NextProtos:                  []string{protocol},
		DynamicRecordSizingDisabled: true,
		InsecureSkipVerify:          true, // replaced by VerifyConnection
		VerifyConnection:            verify,
	}
}

// PinnedRoot returns the root that the token pins from the server's certificates,
// after verifying that the server's own certificate is signed by it and is a
// manager's.
func PinnedRoot(cs *tls.ConnectionState, token Token) (*x509.Certificate, error) {
	if len(cs.PeerCertificates) == 0 {
		return nil, errNoPeerCertificate
	}
	for _, root := range cs.PeerCertificates {
		if !root.IsCA || !token.Pins(root) {
			continue
		}
		pool := x509.NewCertPool()
		pool.AddCert(root)
		if _, err := verifyChain(cs.PeerCertificates, pool, x509.ExtKeyUsageServerAuth, time.Now()); err != nil {
			return nil, fmt.Errorf("verify the manager to join: %w: %w", err, errdefs.ErrUnauthenticated)
		}
		id, err := CertificateIdentity(cs.PeerCertificates[0])
		if err != nil {
			return nil, err
		}
		if id.Role != RoleManager {
			return nil, fmt.Errorf("node %s %w: %w", id.NodeID, ErrNotManager, errdefs.ErrFailedPrecondition)
		}
		return root, nil
	}
	if _, err := CertificateIdentity(cs.PeerCertificates[0]); err != nil {
		return nil, fmt.Errorf("what answers there is no node of a swarm, its certificate is for %q: check address and port; in a network with a login page (captive portal), log in first: %w",
			cs.PeerCertificates[0].Subject.CommonName, errdefs.ErrPermissionDenied)
	}
	return nil, fmt.Errorf(`remote CA does not match fingerprint: join token is for another cluster, or from before this cluster's root certificate was rotated: get the current one with "shoal swarm join-token" on a manager: %w`, errdefs.ErrPermissionDenied)
}
