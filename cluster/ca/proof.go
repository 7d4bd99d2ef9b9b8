package ca

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"time"

	"github.com/containerd/errdefs"
)

// Proof authenticates a node whose certificate has expired, in place of a TLS client certificate. It contains
// the expired certificate and a signature made with the certificate's key. The signature is valid for only
// one TLS connection and one signing request.
type Proof struct {
	Chain     []byte // PEM: the expired certificate, then any intermediates
	Request   []byte // the signing request for the new certificate, in PEM format
	Signature []byte // ASN.1, ECDSA over SHA-256
}

const (
	// proofContext is a prefix that distinguishes proof signatures from all other signatures made with the
	// node's key. The data that TLS itself signs begins with 64 spaces.
	proofContext = "shoal: renew an expired node certificate\x00"
	proofLabel   = "EXPORTER-shoal-renew-expired"

	// maxChain is the maximum length of a certificate chain. The limit is generous: a chain has only one
	// intermediate certificate, during a root CA rotation.
	maxChain = 4
)

// Prove creates a proof that this node holds the key of its expired certificate. The proof is valid only on
// the given TLS connection.
func (c *Credentials) Prove(cs *tls.ConnectionState, request []byte) (*Proof, error) {
	m := c.current.Load()
	digest, err := proofDigest(cs, request)
	if err != nil {
		return nil, err
	}
	signer, ok := m.cert.PrivateKey.(crypto.Signer)
	if !ok {
		return nil, fmt.Errorf("the node key cannot be used for signing: %w", errdefs.ErrInvalidArgument)
	}
	signature, err := signer.Sign(rand.Reader, digest, crypto.SHA256)
	if err != nil {
		return nil, fmt.Errorf("sign with the node key: %w", err)
	}
	return &Proof{Chain: m.bundle.CertPEM, Request: request, Signature: signature}, nil
}

// proofDigest returns the digest that a Proof signs. The digest includes a TLS exporter value, which is
// unique to the connection and known only to its two endpoints, so an intercepted or forwarded proof is
// useless.
func proofDigest(cs *tls.ConnectionState, request []byte) ([]byte, error) {
	if cs == nil || !cs.HandshakeComplete || cs.Version < tls.VersionTLS13 {
		return nil, fmt.Errorf("proving possession of the node key requires a TLS 1.3 connection: %w", errdefs.ErrUnauthenticated)
	}
	binding, err := cs.ExportKeyingMaterial(proofLabel, nil, sha256.Size)
	if err != nil {
		return nil, fmt.Errorf("bind the proof of key possession to the TLS connection: %w", err)
	}
	h := sha256.New()
	h.Write([]byte(proofContext))
	h.Write(binding)
	of := sha256.Sum256(request)
	h.Write(of[:])
	return h.Sum(nil), nil
}

// Verify checks a proof and returns the identity of the node and the ID of the key that made it. The
// certificate must be expired but otherwise valid: signed by one of the root CAs and issued for this cluster.
// The signature must prove possession of the key on this connection. The caller must check that the node is
// still a cluster member and that the key is still the node's key.
func (p *Proof) Verify(cs *tls.ConnectionState, roots []*x509.Certificate, clusterID string, now time.Time) (id Identity, keyID string, err error) {
	fail := func(kind error, format string, args ...any) (Identity, string, error) {
		return Identity{}, "", fmt.Errorf("renew an expired certificate: %s: %w", fmt.Sprintf(format, args...), kind)
	}
	chain, err := ParseCertificates(p.Chain)
	if err != nil {
		return fail(err, "parse the certificate")
	}
	if len(chain) > maxChain {
		return fail(errdefs.ErrInvalidArgument, "the chain is too long: it has %d certificates", len(chain))
	}
	leaf := chain[0]
	pool := x509.NewCertPool()
	for _, r := range roots {
		pool.AddCert(r)
	}
	if _, err := verifyChain(chain, pool, x509.ExtKeyUsageClientAuth, leaf.NotAfter); err != nil {
		return fail(errdefs.ErrPermissionDenied, "the certificate was not signed by this cluster's certificate authority (%v)", err)
	}
	if id, err = CertificateIdentity(leaf); err != nil {
		return fail(errdefs.ErrPermissionDenied, "%v", err)
	}
	switch pub, ok := leaf.PublicKey.(*ecdsa.PublicKey); {
	case id.ClusterID != clusterID:
		return fail(errdefs.ErrPermissionDenied, "node %s belongs to another cluster (%s)", id.NodeID, id.ClusterID)
	case now.Before(leaf.NotBefore):
		return fail(errdefs.ErrFailedPrecondition, "the certificate of node %s is not valid before %s; "+
			"check that the clocks of the nodes are correct", id.NodeID, leaf.NotBefore.UTC().Format(time.RFC3339))
	case !now.After(leaf.NotAfter):
		return fail(errdefs.ErrFailedPrecondition, "the certificate of node %s has not expired and is valid until %s; "+
			"check that the clocks of the nodes are correct", id.NodeID, leaf.NotAfter.UTC().Format(time.RFC3339))
	default:
		digest, err := proofDigest(cs, p.Request)
		if err != nil {
			return fail(errdefs.ErrUnauthenticated, "%v", err)
		}
		if !ok || !ecdsa.VerifyASN1(pub, digest, p.Signature) {
			return fail(errdefs.ErrPermissionDenied, "node %s did not prove possession of its private key on this connection", id.NodeID)
		}
	}
	return id, KeyID(leaf), nil
}
