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

	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

// Bundle holds a node's certificates and private key as they are stored on disk.
type Bundle struct {
	CAPEM   []byte // the trusted roots: one, or two during a root rotation
	CertPEM []byte // the node's certificate, then any intermediates
	KeyPEM  secret.Bytes
}

// Credentials holds the certificates and key that a node currently uses. They can be replaced while
// connections are open, and each new TLS handshake uses the current set.
type Credentials struct {
	current      atomic.Pointer[material]
	earlyClients earlyClients
}

type material struct {
	bundle   Bundle
	identity Identity
	issuer   *x509.Certificate // the CA certificate that signed the node certificate
	cert     tls.Certificate
	roots    []*x509.Certificate
	pool     *x509.CertPool
}

// NewCredentials checks that the key and certificates in a bundle belong together. It accepts an expired
// certificate, because the node can still renew the certificate by proving that it has the private key.
func NewCredentials(b Bundle) (*Credentials, error) {
	c := &Credentials{}
	return c, c.Replace(b)
}

// Replace switches to a renewed certificate bundle. The node ID and cluster ID must stay the same. The role
// may change, for example when the node is promoted.
func (c *Credentials) Replace(b Bundle) error {
	next, err := parseBundle(b)
	if err != nil {
		return err
	}
	if old := c.current.Load(); old != nil &&
		(old.identity.NodeID != next.identity.NodeID || old.identity.ClusterID != next.identity.ClusterID) {
		return fmt.Errorf("the certificate belongs to node %s in cluster %s, but this is node %s in cluster %s: %w",
			next.identity.NodeID, next.identity.ClusterID, old.identity.NodeID, old.identity.ClusterID, errdefs.ErrFailedPrecondition)
	}
	c.current.Store(next)
	return nil
}

func parseBundle(b Bundle) (*material, error) {
	roots, err := ParseCertificates(b.CAPEM)
	if err != nil {
		return nil, fmt.Errorf("read trusted root certificates: %w", err)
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
	// Verify the chain at a time within the certificate's validity period, because expired certificates must
	// be accepted here.
	verified, err := verifyChain(chain, m.pool, x509.ExtKeyUsageAny, leaf.NotAfter)
	if err != nil {
		return nil, fmt.Errorf("node certificate is not signed by the trusted root: %w: %w", err, errdefs.ErrFailedPrecondition)
	}
	if len(verified[0]) < 2 {
		return nil, fmt.Errorf("the node certificate must not itself be one of the trusted root certificates: %w", errdefs.ErrFailedPrecondition)
	}
	m.issuer = verified[0][1]

	m.cert = tls.Certificate{PrivateKey: key, Leaf: leaf}
	for _, c := range chain {
		m.cert.Certificate = append(m.cert.Certificate, c.Raw)
	}
	// The chain includes the root certificates. This lets a joining node, which only knows the root
	// certificate's digest from its join token, verify the server in the first handshake.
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

// Issuer returns the CA certificate that signed the node's current certificate.
func (c *Credentials) Issuer() *x509.Certificate { return c.current.Load().issuer }

// TLSInfo returns the node's trusted roots and certificate issuer in the format that Docker clients compare.
func (c *Credentials) TLSInfo() swarm.TLSInfo {
	m := c.current.Load()
	return swarm.TLSInfo{
		TrustRoot:           string(encodeCertificates(m.roots...)),
		CertIssuerSubject:   m.issuer.RawSubject,
		CertIssuerPublicKey: m.issuer.RawSubjectPublicKeyInfo,
	}
}

// Bundle returns the node's current certificates and private key as they are stored on disk.
func (c *Credentials) Bundle() Bundle { return c.current.Load().bundle }

// ServerConfig returns the TLS configuration for the cluster port. A client certificate is verified if the
// client presents one. The listener decides what clients without a certificate may access.
func (c *Credentials) ServerConfig(protocols ...string) *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13,
		GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			m := c.current.Load()
			protocols := protocols
			for _, p := range hello.SupportedProtos {
				if slices.Contains(protocols, p) {
					protocols = []string{p} // Use the protocol that the client prefers, not the one that the server prefers.
					break
				}
			}
			return &tls.Config{
				MinVersion:   tls.VersionTLS13,
				Certificates: []tls.Certificate{m.cert},
				ClientAuth:   tls.VerifyClientCertIfGiven,
				ClientCAs:    m.pool,
				Time:         func() time.Time { return c.earlyClients.verificationTime(hello.Conn.RemoteAddr()) },
				NextProtos:   protocols,
				// Session resumption is disabled because a resumed session would keep using the old
				// certificate after a CA rotation or a node removal.
				SessionTicketsDisabled: true,
				// Small TLS records help browsers, but between nodes each record just costs an extra system call.
				DynamicRecordSizingDisabled: true,
			}, nil
		},
	}
}

// ClientConfig returns the TLS configuration for a connection to another node. The server is verified against
// the cluster's root certificates and then by its node identity, because its certificate names a node rather
// than a host.
func (c *Credentials) ClientConfig(protocol string, expect Peer) *tls.Config {
	m := c.current.Load()
	config := m.unauthenticatedConfig(protocol, expect)
	// Leave the root certificates out of the chain that the client sends. Only clients need to receive the
	// roots, and a server would verify the signature again with each of them.
	own := m.cert
	own.Certificate = own.Certificate[:len(own.Certificate)-len(m.roots)]
	config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		// Always send this node's certificate, regardless of which CAs the server lists. Otherwise, the
		// server would report "no certificate" when the real cause is that the node belongs to another
		// cluster.
		return &own, nil
	}
	return config
}

// NoCertConfig is like ClientConfig but sends no client certificate. It is for a node whose certificate has
// expired. The server is verified as usual. See Prove.
func (c *Credentials) NoCertConfig(protocol string, expect Peer) *tls.Config {
	return c.current.Load().unauthenticatedConfig(protocol, expect)
}

func (m *material) unauthenticatedConfig(protocol string, expect Peer) *tls.Config {
	return &tls.Config{
		MinVersion:                  tls.VersionTLS13,
		NextProtos:                  []string{protocol},
		DynamicRecordSizingDisabled: true,
		InsecureSkipVerify:          true, // VerifyConnection verifies the server instead.
		VerifyConnection: func(cs tls.ConnectionState) error {
			if len(cs.PeerCertificates) == 0 {
				return errNoPeerCertificate
			}
			at := verificationTime(cs.PeerCertificates)
			if _, err := verifyChain(cs.PeerCertificates, m.pool, x509.ExtKeyUsageServerAuth, at); err != nil {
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

// JoinConfig returns the TLS configuration for a node that has only a join token. The node sends no data
// until the server has presented both the root certificate that the token pins and a manager certificate
// signed by that root.
func JoinConfig(protocol string, token Token) *tls.Config {
	return pinnedConfig(protocol, func(cs tls.ConnectionState) error {
		_, err := PinnedRoot(&cs, token)
		return err
	})
}

// AnyNodeConfig is like JoinConfig but also accepts a worker as the server. The caller must not send the join
// token to a worker.
func AnyNodeConfig(protocol string, token Token) *tls.Config {
	return pinnedConfig(protocol, func(cs tls.ConnectionState) error {
		if _, err := PinnedRoot(&cs, token); !errors.Is(err, ErrNotManager) {
			return err
		}
		return nil
	})
}

// ErrNotManager means that the server belongs to the cluster that the join token is for, but is a worker
// rather than a manager.
var ErrNotManager = errors.New("is not a manager; join through a manager")

func pinnedConfig(protocol string, verify func(tls.ConnectionState) error) *tls.Config {
	return &tls.Config{
		MinVersion:                  tls.VersionTLS13,
		NextProtos:                  []string{protocol},
		DynamicRecordSizingDisabled: true,
		InsecureSkipVerify:          true, // VerifyConnection verifies the server instead.
		VerifyConnection:            verify,
	}
}

// PinnedRoot returns the root certificate in the server's chain that the join token pins. It first verifies
// that the server's own certificate is signed by that root and has the manager role.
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
			return nil, fmt.Errorf("verify the certificate of the manager to join: %w: %w", err, errdefs.ErrUnauthenticated)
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
		return nil, fmt.Errorf("the server at that address is not a swarm node (its certificate is for %q): "+
			"check the address and port; in a network with a login page (captive portal), log in first: %w",
			cs.PeerCertificates[0].Subject.CommonName, errdefs.ErrPermissionDenied)
	}
	return nil, fmt.Errorf(
		`remote CA does not match fingerprint: join token is for another cluster, or from before this cluster's root certificate was rotated: get the current token with "shoal swarm join-token" on a manager: %w`,
		errdefs.ErrPermissionDenied,
	)
}
