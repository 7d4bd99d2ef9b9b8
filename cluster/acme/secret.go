package acme

import (
	"bytes"
	"crypto"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/lib/userfile"
)

// check returns an error if a certificate cannot be served for a name.
func (p *pair) check(name string, now time.Time) error {
	c := p.leaf()
	switch err := c.VerifyHostname(name); {
	case now.After(c.NotAfter):
		return fmt.Errorf("the certificate expired on %s: store a new one", day(c.NotAfter))
	case now.Before(c.NotBefore):
		return fmt.Errorf("the certificate is not valid before %s: check the date, and the clock of this manager", c.NotBefore.UTC().Format(time.RFC3339))
	case name == anyName || slices.Contains(c.DNSNames, name): // VerifyHostname does not accept a wildcard as the host name
		return nil
	case err != nil && len(c.DNSNames)+len(c.IPAddresses) == 0:
		return fmt.Errorf("the certificate has no subject alternative name, which clients require, only the common name %q: "+
			"get a certificate for DNS name %s", c.Subject.CommonName, name)
	case err != nil:
		names := slices.Clone(c.DNSNames)
		for _, ip := range c.IPAddresses {
			names = append(names, ip.String())
		}
		return fmt.Errorf("the certificate is for %s, not for %s: get a certificate that includes this name", strings.Join(names, ", "), name)
	}
	return nil
}

func day(t time.Time) string { return t.UTC().Format(time.DateOnly) }

// parsePair parses a certificate chain and its private key from PEM blocks in any order. It returns the chain
// in the order that TLS requires, without the root certificate, which clients must already have.
func parsePair(data []byte) (*pair, error) {
	certs, keys, err := parseBlocks(plainText(data))
	switch {
	case err != nil:
		return nil, err
	case len(certs)+len(keys) == 0:
		return nil, errors.New(
			`found neither certificate nor key in PEM ("-----BEGIN CERTIFICATE-----"): convert a PKCS #12 file with: openssl pkcs12 -nodes -in FILE`,
		)
	case len(certs) == 0:
		return nil, errors.New("found a key, but no certificate: one secret must have both, so append the certificate with its chain")
	case len(keys) == 0:
		return nil, errors.New("found a certificate, but no private key: one secret must have both, so append the key")
	}
	for _, key := range keys {
		for _, c := range certs {
			if k, ok := key.Public().(interface{ Equal(crypto.PublicKey) bool }); ok && k.Equal(c.PublicKey) {
				return newPair(order(c, certs), key)
			}
		}
	}
	return nil, fmt.Errorf("the private key does not belong to the certificate of %s: store the key that the certificate was requested with", subject(certs[0]))
}

func subject(c *x509.Certificate) string {
	if len(c.DNSNames) > 0 {
		return c.DNSNames[0]
	}
	return c.Subject.String()
}

// order sorts certificates into a chain, from the leaf to the last intermediate certificate. The root is left out.
func order(leaf *x509.Certificate, certs []*x509.Certificate) []*x509.Certificate {
	chain := []*x509.Certificate{leaf}
	for range certs {
		last := chain[len(chain)-1]
		i := slices.IndexFunc(certs, func(c *x509.Certificate) bool {
			return !selfIssued(c) && !slices.ContainsFunc(chain, c.Equal) && last.CheckSignatureFrom(c) == nil
		})
		if i < 0 || selfIssued(last) {
			break
		}
		chain = append(chain, certs[i])
	}
	return chain
}

func selfIssued(c *x509.Certificate) bool { return bytes.Equal(c.RawIssuer, c.RawSubject) }

func parseBlocks(data []byte) (certs []*x509.Certificate, keys []crypto.Signer, err error) {
	for {
		var b *pem.Block
		if b, data = pem.Decode(data); b == nil {
			return certs, keys, nil
		}
		var key any
		switch {
		case b.Type == "CERTIFICATE" || b.Type == "X509 CERTIFICATE":
			c, err := x509.ParseCertificate(b.Bytes)
			if err != nil {
				return nil, nil, fmt.Errorf("certificate %d is damaged (%w): copy it again", len(certs)+1, err)
			}
			certs = append(certs, c)
			continue
		case b.Type == "ENCRYPTED PRIVATE KEY" || b.Headers["DEK-Info"] != "":
			return nil, nil, errors.New("the private key is protected by a passphrase: remove the passphrase with: openssl pkey -in FILE")
		case b.Type == "PRIVATE KEY":
			key, err = x509.ParsePKCS8PrivateKey(b.Bytes)
		case b.Type == "RSA PRIVATE KEY":
			key, err = x509.ParsePKCS1PrivateKey(b.Bytes)
		case b.Type == "EC PRIVATE KEY":
			key, err = x509.ParseECPrivateKey(b.Bytes)
		default:
			continue // skip other blocks, such as the EC PARAMETERS that openssl writes before a key
		}
		if err != nil {
			return nil, nil, fmt.Errorf("the private key is damaged (%w): copy it again", err)
		}
		signer, ok := key.(crypto.Signer)
		if !ok {
			return nil, nil, fmt.Errorf("a private key of type %T cannot sign: use RSA or ECDSA", key)
		}
		keys = append(keys, signer)
	}
}

// plainText cleans up PEM data for the decoder. It removes byte order marks and spaces at the ends of lines,
// and converts UTF-16, which PowerShell writes.
func plainText(data []byte) []byte {
	data, _ = userfile.Text("the secret", data) // Any bytes may stand between PEM blocks.
	// Each of several concatenated files can begin with a byte order mark.
	data = bytes.ReplaceAll(data, []byte("\ufeff"), nil)
	data = bytes.ReplaceAll(data, []byte("\r"), []byte("\n")) // the empty lines that this creates from CRLF are harmless
	// Separate PEM files that were concatenated without a newline between them.
	data = bytes.ReplaceAll(data, []byte("----------BEGIN"), []byte("-----\n-----BEGIN"))
	lines := bytes.Split(data, []byte("\n"))
	for i := range lines {
		lines[i] = bytes.TrimSpace(lines[i])
	}
	return bytes.Join(slices.DeleteFunc(lines, func(l []byte) bool { return len(l) == 0 }), []byte("\n"))
}
