package cosign

import (
	"crypto/x509"
	"encoding/asn1"
	"encoding/hex"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"time"

	ct "github.com/google/certificate-transparency-go"
	"github.com/google/certificate-transparency-go/tls"
	ctx509 "github.com/google/certificate-transparency-go/x509"
	"github.com/sigstore/sigstore-go/pkg/fulcio/certificate"
	"github.com/sigstore/sigstore-go/pkg/root"
	"github.com/sigstore/sigstore/pkg/cryptoutils"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// identity is a keyless signer: a subject to whom a certificate authority issues signing certificates.
type identity struct {
	name    string
	pattern *regexp.Regexp // if set, the identity must match this pattern instead of name
	issuer  string
	trusted *root.TrustedRoot
}

func newIdentity(s api.Signers) (*identity, error) {
	switch {
	case s.TrustedRoot == "":
		return nil, errors.New("a trusted root is missing: signing certificates cannot be verified without the certificate authority that issued them")
	case s.Issuer == "":
		return nil, errors.New("the certificates' OpenID Connect issuer is missing: " +
			"without it, anyone with the same identity at another issuer would be accepted")
	case (s.Identity == "") == (s.IdentityRegexp == ""):
		return nil, errors.New("exactly one of a certificate identity and a regular expression for the identity must be given")
	}
	trusted, err := root.NewTrustedRootFromJSON([]byte(s.TrustedRoot))
	if err != nil {
		return nil, fmt.Errorf("the trusted root must be a Sigstore trusted_root.json file: %w", err)
	}
	if len(trusted.FulcioCertificateAuthorities()) == 0 {
		return nil, errors.New("the trusted root has no certificate authority")
	}
	if len(trusted.RekorLogs()) == 0 && len(trusted.TimestampingAuthorities()) == 0 {
		return nil, errors.New("the trusted root has neither a transparency log nor a timestamp authority, so the signing time cannot be verified")
	}
	i := &identity{name: s.Identity, issuer: s.Issuer, trusted: trusted}
	if s.IdentityRegexp != "" {
		// Anchor the pattern so that it must match the whole identity. Otherwise
		// https://evil.example/github.com/acme/ would be accepted too.
		if i.pattern, err = regexp.Compile("^(?:" + s.IdentityRegexp + ")$"); err != nil {
			return nil, fmt.Errorf("identity: %w", err)
		}
	}
	return i, nil
}

// verify verifies a keyless signature. It requires every kind of proof that the trusted root has keys for: an
// entry in the transparency log for the signature, and an entry in the certificate transparency log for the
// certificate. A private Sigstore instance may not have these logs.
func (i *identity) verify(s Signature, c *content) error {
	p, err := proofsOf(s)
	if err != nil {
		return err
	}
	times, err := i.verifyLog(p, c)
	if err != nil {
		return fmt.Errorf("failed to verify log inclusion: %w", err)
	}
	times = append(times, i.verifyTimestamps(p, c)...)
	if len(times) == 0 {
		return errors.New("the signature has no trusted timestamp that proves when it was made")
	}
	if err := i.verifyCertificate(p.certificate, times); err != nil {
		return fmt.Errorf("failed to verify certificate: %w", err)
	}
	key, err := newPublicKey(p.certificate.PublicKey)
	if err != nil {
		return err
	}
	return key.verify(s, c)
}

// verifyLog verifies the signature's transparency log entries, and returns the times at which the logs
// received the signature.
func (i *identity) verifyLog(p *proofs, c *content) ([]time.Time, error) {
	logs := i.trusted.RekorLogs()
	var times []time.Time
	found := len(logs) == 0
	for _, e := range p.entries {
		log, ok := logs[hex.EncodeToString(e.GetLogId().GetKeyId())]
		if !ok {
			continue
		}
		at, err := verifyEntry(log, e, p, c)
		if err != nil {
			return nil, err
		}
		found = true
		if !at.IsZero() {
			times = append(times, at)
		}
	}
	if !found {
		return nil, errors.New("the signature has no entry in a trusted transparency log")
	}
	return times, nil
}

// verifyTimestamps returns the times at which trusted timestamp authorities saw the signature. Timestamps
// from other authorities are ignored instead of causing an error.
func (i *identity) verifyTimestamps(p *proofs, c *content) []time.Time {
	var times []time.Time
	for _, stamp := range p.timestamps {
		for _, authority := range i.trusted.TimestampingAuthorities() {
			if t, err := authority.Verify(stamp, c.signature); err == nil {
				times = append(times, t.Time)
			}
		}
	}
	return times
}

// verifyCertificate checks that a trusted certificate authority issued the certificate to the expected
// identity, that the certificate was valid at all of the given times, and that it is in a certificate
// transparency log.
func (i *identity) verifyCertificate(cert *x509.Certificate, times []time.Time) error {
	holder, err := certificate.SummarizeCertificate(cert)
	if err != nil {
		return err
	}
	switch name := holder.SubjectAlternativeName; {
	case i.pattern != nil && !i.pattern.MatchString(name):
		return fmt.Errorf("expected SAN value to match %q, got %q", i.pattern, name)
	case i.pattern == nil && name != i.name:
		return fmt.Errorf("expected SAN value %q, got %q", i.name, name)
	case holder.Issuer != i.issuer:
		return fmt.Errorf("expected issuer value %q, got %q", i.issuer, holder.Issuer)
	}
	// Go's x509 package does not understand every type of subject alternative name, but SummarizeCertificate
	// has already handled that extension.
	cert.UnhandledCriticalExtensions = slices.DeleteFunc(cert.UnhandledCriticalExtensions, func(id asn1.ObjectIdentifier) bool {
		return id.Equal(cryptoutils.SANOID)
	})
	var chains [][]*x509.Certificate
	for _, at := range times {
		if chains = i.chains(cert, at); len(chains) == 0 {
			return fmt.Errorf("no trusted certificate authority issued the certificate, or the certificate was not valid at %s", at.UTC().Format(time.RFC3339))
		}
	}
	if len(i.trusted.CTLogs()) > 0 && !slices.ContainsFunc(chains, i.isLogged) {
		return errors.New("the certificate has no signed timestamp from a trusted certificate transparency log")
	}
	return nil
}

// chains returns the certificate chains from a certificate to a trusted certificate authority.
func (i *identity) chains(cert *x509.Certificate, at time.Time) [][]*x509.Certificate {
	for _, authority := range i.trusted.FulcioCertificateAuthorities() {
		if chains, err := authority.Verify(cert, at); err == nil {
			return chains
		}
	}
	return nil
}

// isLogged reports whether a certificate contains a signed certificate timestamp (SCT) from a trusted
// certificate transparency log. The SCT also covers the issuer's key (RFC 6962, section 3.2).
func (i *identity) isLogged(chain []*x509.Certificate) bool {
	cert, err := ctx509.ParseCertificate(chain[0].Raw)
	if err != nil || len(chain) < 2 {
		return false
	}
	issuer := &ctx509.Certificate{RawSubjectPublicKeyInfo: chain[1].RawSubjectPublicKeyInfo}
	return slices.ContainsFunc(cert.SCTList.SCTList, func(raw ctx509.SerializedSCT) bool {
		var sct ct.SignedCertificateTimestamp
		if rest, err := tls.Unmarshal(raw.Val, &sct); err != nil || len(rest) > 0 {
			return false
		}
		log, ok := i.trusted.CTLogs()[hex.EncodeToString(sct.LogID.KeyID[:])]
		at := ct.TimestampToTime(sct.Timestamp)
		if !ok || at.Before(log.ValidityPeriodStart) || !log.ValidityPeriodEnd.IsZero() && at.After(log.ValidityPeriodEnd) {
			return false
		}
		leaf, err := ct.MerkleTreeLeafForEmbeddedSCT([]*ctx509.Certificate{cert, issuer}, sct.Timestamp)
		if err != nil {
			return false
		}
		key, err := ct.NewSignatureVerifier(log.PublicKey)
		return err == nil && key.VerifySCTSignature(sct, ct.LogEntry{Leaf: *leaf}) == nil
	})
}
