package api

import (
	"crypto/sha256"
	"encoding/base64"
	"maps"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

// TLSCertificate is the certificate chain and private key for a domain of the built-in reverse proxy.
type TLSCertificate struct {
	Chain string       // PEM
	Key   secret.Value // PEM
}

// TLSCertificates has certificates by host name, by *.DOMAIN, or by * for all other names. It is not modified once it
// is shared.
type TLSCertificates map[string]TLSCertificate

// CertificatesPending is the NodeState.CertificateVersion of a new leader that has not listed the certificates yet.
const CertificatesPending = "pending"

// CertificateNames returns the keys of TLSCertificates that apply to a host name, the most specific key first.
func CertificateNames(host string) [3]string {
	_, parent, _ := strings.Cut(host, ".")
	return [3]string{host, "*." + parent, "*"}
}

// Fingerprints returns the name of each certificate, by a short hash of that name and the certificate.
func (all TLSCertificates) Fingerprints() map[string]string {
	names := make(map[string]string, len(all))
	for name, c := range all {
		names[certificateHash(name+"\n"+c.Chain)] = name
	}
	return names
}

// Version returns a hash that is equal for equal sets of certificates.
func (all TLSCertificates) Version() string {
	return certificateHash(strings.Join(slices.Sorted(maps.Keys(all.Fingerprints())), " "))
}

func certificateHash(text string) string {
	sum := sha256.Sum256([]byte(text))
	return base64.RawURLEncoding.EncodeToString(sum[:9])
}

// CertificateChanges is the difference between the certificates of a node and those of the leader.
type CertificateChanges struct {
	Outdated []string        `json:",omitempty"` // the fingerprints of the node's certificates that the leader does not have
	New      TLSCertificates `json:",omitempty"`
	More     bool            `json:",omitempty"` // More is true if not all changes fit into one response.
}
