package ca

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"fmt"
	"time"

	"github.com/containerd/errdefs"
)

// Desired describes the trusted roots and the certificate that the managers want a node to have.
type Desired struct {
	Roots    []byte        // PEM: the roots to trust, the current one first
	Issuer   []byte        // PEM: the root that signs new certificates
	Validity time.Duration // how long a certificate is valid
}

// Action says what a node must do to bring its certificate and trusted roots up to date.
type Action struct {
	Trust bool      // start trusting the root certificates in Desired.Roots
	Renew bool      // request a new certificate
	At    time.Time // when the certificate is due for renewal, unless the desired settings change before then
}

// A certificate is renewed at a point between these two fractions of its lifetime. The point differs for each
// certificate, so that nodes that joined at the same time do not all renew at the same time. The last fifth
// of the lifetime is a reserve in case the managers are down.
const (
	renewFrom = 0.50
	renewTo   = 0.80
)

// Next compares the node's certificate and trusted roots with the desired state w, and returns the action to
// take. w is the zero value until the node has received the desired state from the managers.
func (c *Credentials) Next(w Desired, now time.Time) Action {
	m := c.current.Load()
	leaf := m.cert.Leaf
	a := Action{
		Trust: len(w.Roots) > 0 && !bytes.Equal(w.Roots, encodeCertificates(m.roots...)),
		At:    renewAt(leaf, w.Validity),
	}
	issuer, err := ParseCertificates(w.Issuer)
	a.Renew = !now.Before(a.At) || err == nil && !samePublicKey(issuer[0].PublicKey, m.issuer.PublicKey)
	return a
}

// renewAt returns when to renew a certificate: between the fractions renewFrom and renewTo of its lifetime,
// or of the desired lifetime if that is shorter. The exact time is derived from the serial number, so it is
// always the same for a given certificate.
func renewAt(leaf *x509.Certificate, wanted time.Duration) time.Time {
	issued := leaf.NotBefore.Add(backdate)
	life := leaf.NotAfter.Sub(issued)
	if wanted > 0 {
		life = min(life, wanted)
	}
	var draw float64 // a pseudo-random fraction in the range [0, 1)
	for _, b := range sha256.Sum256(leaf.SerialNumber.Bytes()) {
		draw = (draw + float64(b)) / 256
	}
	return issued.Add(time.Duration(float64(life) * (renewFrom + draw*(renewTo-renewFrom))))
}

// Expired reports whether the current certificate has expired.
func (c *Credentials) Expired(now time.Time) bool { return now.After(c.Expiry()) }

// Trusts reports whether this node trusts the given root.
func (c *Credentials) Trusts(root *x509.Certificate) bool {
	for _, r := range c.Roots() {
		if r.Equal(root) {
			return true
		}
	}
	return false
}

// SelfRenew signs this node's certificate again with the same key, name and role but a new expiry. Only
// managers can do this, because they have the root CA key. It is used when no other manager can renew the
// certificate.
//
// The new certificate keeps the start time of the old certificate. So if a manager starts with its clock set
// years ahead, its certificate is still valid after the clock is corrected.
func (c *Credentials) SelfRenew(root *Root, validity time.Duration, now time.Time) (Bundle, error) {
	m := c.current.Load()
	if !c.Trusts(root.Cert) {
		return Bundle{}, fmt.Errorf("this node does not trust the given root certificate: %w", errdefs.ErrFailedPrecondition)
	}
	pub, ok := m.cert.Leaf.PublicKey.(*ecdsa.PublicKey)
	if !ok || m.identity.Role != RoleManager {
		return Bundle{}, fmt.Errorf("a %s cannot sign its own certificate: %w", m.identity.Role, errdefs.ErrFailedPrecondition)
	}
	cert, err := root.signNode(pub, m.identity, m.cert.Leaf.NotBefore, now.Add(validity))
	if err != nil {
		return Bundle{}, err
	}
	b := m.bundle
	b.CertPEM = cert
	return b, nil
}

// KeyID returns the identifier of a certificate's public key. The managers use it
// to remember which keys they have certified.
func KeyID(cert *x509.Certificate) string { return keyID(cert.RawSubjectPublicKeyInfo) }

// RequestKeyID returns the KeyID of the key in a signing request.
func RequestKeyID(csrPEM []byte) (string, error) {
	pub, err := requestKey(csrPEM)
	if err != nil {
		return "", err
	}
	spki, err := x509.MarshalPKIXPublicKey(pub)
	if err != nil {
		return "", fmt.Errorf("encode public key: %w", err)
	}
	return keyID(spki), nil
}

func keyID(spki []byte) string {
	sum := sha256.Sum256(spki)
	return hex.EncodeToString(sum[:])
}
