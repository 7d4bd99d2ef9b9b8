package acme

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"math/big"
	"net/netip"
	"time"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/store"
)

const (
	rootKey      = "local/root.pem" // storage key of the local CA's certificate and private key
	rootValidity = 20 * 365 * 24 * time.Hour
	leafValidity = 90 * 24 * time.Hour
	backdate     = time.Hour // makes new certificates valid for clients whose clock is behind
)

// localRoot returns the root certificate and key of the local CA for HTTPS, which is created once per
// cluster. It is separate from the CA that issues node certificates, so trusting it in a browser does not
// mean trusting the nodes' certificates.
func (m *Manager) localRoot(ctx context.Context) (*pair, error) {
	if p, err := m.loadRoot(ctx); err == nil {
		return p, nil
	}
	made, err := newRoot(m.now())
	if err != nil {
		return nil, fmt.Errorf("create the root certificate of the local CA: %w", err)
	}
	err = m.storage.store.Update(ctx, func(tx *store.Tx) error {
		if _, ok := tx.Secrets.One(store.ByName, Prefix+rootKey); ok {
			return nil // a concurrent request has already created the root
		}
		return put(tx, rootKey, append(made.chainPEM(), made.keyPEM...))
	})
	if err != nil && !errdefs.IsAlreadyExists(err) { // "already exists" means that a concurrent request has created the root
		return nil, fmt.Errorf("store the root certificate of the local CA: %w", err)
	}
	return m.loadRoot(ctx)
}

func (m *Manager) loadRoot(ctx context.Context) (*pair, error) {
	data, err := m.storage.Load(ctx, rootKey)
	if err != nil {
		return nil, err
	}
	return parsePair(data)
}

// Root returns the local CA's root certificate in PEM format, for clients that should trust it. Only the
// leader can serve this call, because Root creates the certificate if it does not exist yet.
func (m *Manager) Root(ctx context.Context) (string, error) {
	p, err := m.localRoot(ctx)
	if err != nil {
		return "", err
	}
	return string(p.chainPEM()), nil
}

func newRoot(now time.Time) (*pair, error) {
	return issue(&x509.Certificate{
		Subject:   pkix.Name{CommonName: "shoal local authority " + now.UTC().Format(time.DateOnly)},
		NotBefore: now.Add(-backdate), NotAfter: now.Add(rootValidity),
		KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
		IsCA:     true, MaxPathLenZero: true,
	}, nil)
}

// newLeaf issues a certificate for a host name or IP address. The certificate expires no later than its root.
func newLeaf(root *pair, name string, now time.Time) (*pair, error) {
	c := &x509.Certificate{
		NotBefore: now.Add(-backdate), NotAfter: now.Add(leafValidity),
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}
	if end := root.leaf().NotAfter; end.Before(c.NotAfter) {
		c.NotAfter = end
	}
	if ip, err := netip.ParseAddr(name); err == nil {
		c.IPAddresses = append(c.IPAddresses, ip.Unmap().WithZone("").AsSlice())
	} else {
		c.DNSNames = []string{name}
	}
	return issue(c, root)
}

// issue generates a key and a certificate for it. The certificate is signed by the CA given in by, or
// self-signed if by is nil.
func issue(c *x509.Certificate, by *pair) (*pair, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	c.SerialNumber, err = rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 127))
	if err != nil {
		return nil, err
	}
	c.BasicConstraintsValid = true
	parent, signer := c, crypto.Signer(key)
	if by != nil {
		parent, signer = by.leaf(), by.key
	}
	der, err := x509.CreateCertificate(rand.Reader, c, parent, key.Public(), signer)
	if err != nil {
		return nil, err
	}
	leaf, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, err
	}
	return newPair([]*x509.Certificate{leaf}, key)
}

// pair is a certificate chain, leaf first, and the leaf's private key.
type pair struct {
	chain  []*x509.Certificate
	key    crypto.Signer
	keyPEM []byte
	stored time.Time // when the certificate was stored, if it came from an ACME CA
}

func newPair(chain []*x509.Certificate, key crypto.Signer) (*pair, error) {
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, fmt.Errorf("encode private key: %w", err)
	}
	return &pair{chain: chain, key: key, keyPEM: pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})}, nil
}

func (p *pair) leaf() *x509.Certificate { return p.chain[0] }

func (p *pair) chainPEM() []byte {
	var out []byte
	for _, c := range p.chain {
		out = append(out, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw})...)
	}
	return out
}
