package ca

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/binary"
	"fmt"

	"github.com/containerd/errdefs"
)

// Claim is a manager's signed statement that it is the cluster's leader in a given epoch. Nodes forward the
// claim to managers that are still in an earlier epoch. Because the claim is signed, those managers can trust
// it even if a worker delivers it. A claim never expires, because a manager may come back years later.
type Claim struct {
	Epoch     uint64
	Chain     []byte // PEM: the manager's certificate, then any intermediates
	Signature []byte // ASN.1, ECDSA over SHA-256
}

// claimContext is a prefix that distinguishes claim signatures from all other signatures made with the node's key.
const claimContext = "shoal: a manager leads its cluster in this epoch\x00"

func claimDigest(epoch uint64) []byte {
	sum := sha256.Sum256(binary.BigEndian.AppendUint64([]byte(claimContext), epoch))
	return sum[:]
}

// Claim returns a signed leadership claim for an epoch. The claim is identical as long as the certificate
// does not change, which matters because nodes save every new claim.
func (c *Credentials) Claim(epoch uint64) (*Claim, error) {
	m := c.current.Load()
	signer, ok := m.cert.PrivateKey.(crypto.Signer)
	if !ok {
		return nil, fmt.Errorf("the node key cannot be used for signing: %w", errdefs.ErrInvalidArgument)
	}
	signature, err := signer.Sign(nil, claimDigest(epoch), crypto.SHA256)
	if err != nil {
		return nil, fmt.Errorf("sign with the node key: %w", err)
	}
	return &Claim{Epoch: epoch, Chain: m.bundle.CertPEM, Signature: signature}, nil
}

// Check verifies a leadership claim and returns the identity of the manager that signed it. The claim is
// accepted even if the manager's certificate has since expired.
func (c *Credentials) Check(claim *Claim) (Identity, error) {
	fail := func(format string, args ...any) (Identity, error) {
		return Identity{}, fmt.Errorf("verify a manager's claim to lead an epoch: %s: %w", fmt.Sprintf(format, args...), errdefs.ErrPermissionDenied)
	}
	chain, err := ParseCertificates(claim.Chain)
	if err != nil || len(chain) == 0 || len(chain) > maxChain {
		return fail("the manager's certificate cannot be parsed: %v", err)
	}
	leaf, pool := chain[0], x509.NewCertPool()
	for _, r := range c.Roots() {
		pool.AddCert(r)
	}
	if _, err := verifyChain(chain, pool, x509.ExtKeyUsageClientAuth, leaf.NotAfter); err != nil {
		return fail("the manager's certificate was not signed by this cluster's certificate authority (%v)", err)
	}
	id, err := CertificateIdentity(leaf)
	if err != nil {
		return fail("%v", err)
	}
	if own := c.Identity(); id.ClusterID != own.ClusterID || id.Role != RoleManager {
		return fail("node %s is not a manager of this cluster", id.NodeID)
	}
	if pub, ok := leaf.PublicKey.(*ecdsa.PublicKey); !ok || !ecdsa.VerifyASN1(pub, claimDigest(claim.Epoch), claim.Signature) {
		return fail("node %s did not sign the claim", id.NodeID)
	}
	return id, nil
}
