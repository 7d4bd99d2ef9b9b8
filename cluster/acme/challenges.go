package acme

import (
	"context"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"sync"

	"github.com/containerd/errdefs"
	"github.com/mholt/acmez/v3"
	"github.com/mholt/acmez/v3/acme"
)

// challenges holds the ACME challenges of the certificate orders in progress. They are kept only in the
// leader's memory, because an order is abandoned when the leader changes.
type challenges struct {
	mu   sync.Mutex
	open map[string]acme.Challenge // by domain name
}

func newChallenges() *challenges { return &challenges{open: map[string]acme.Challenge{}} }

// Present implements acmez.Solver.
func (c *challenges) Present(_ context.Context, ch acme.Challenge) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.open[ch.Identifier.Value] = ch
	return nil
}

// CleanUp implements acmez.Solver.
func (c *challenges) CleanUp(_ context.Context, ch acme.Challenge) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.open, ch.Identifier.Value)
	return nil
}

func (c *challenges) get(name, kind string) (acme.Challenge, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	ch, ok := c.open[name]
	return ch, ok && ch.Type == kind
}

// text returns the response to an ACME HTTP-01 challenge, or "" if no such challenge is pending.
func (c *challenges) text(host, token string) string {
	ch, ok := c.get(host, acme.ChallengeTypeHTTP01)
	if !ok || ch.Token != token {
		return ""
	}
	return ch.KeyAuthorization
}

// certificate returns the certificate that responds to an ACME TLS-ALPN-01 challenge.
func (c *challenges) certificate(name string) (*pair, error) {
	ch, ok := c.get(name, acme.ChallengeTypeTLSALPN01)
	if !ok {
		return nil, fmt.Errorf("no certificate order for %s is waiting for a TLS challenge: %w", name, errdefs.ErrNotFound)
	}
	made, err := acmez.TLSALPN01ChallengeCert(ch)
	if err != nil {
		return nil, fmt.Errorf("create the TLS challenge certificate for %s: %w", name, err)
	}
	return fromTLS(made)
}

func fromTLS(c *tls.Certificate) (*pair, error) {
	leaf, err := x509.ParseCertificate(c.Certificate[0])
	if err != nil {
		return nil, err
	}
	signer, ok := c.PrivateKey.(crypto.Signer)
	if !ok {
		return nil, fmt.Errorf("key of type %T cannot sign", c.PrivateKey)
	}
	return newPair([]*x509.Certificate{leaf}, signer)
}
