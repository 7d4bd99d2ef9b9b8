package cosign

import (
	"crypto/x509"
	"encoding/hex"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"strings"

	protobundle "github.com/sigstore/protobuf-specs/gen/pb-go/bundle/v1"
	protocommon "github.com/sigstore/protobuf-specs/gen/pb-go/common/v1"
	protorekor "github.com/sigstore/protobuf-specs/gen/pb-go/rekor/v1"
	"github.com/sigstore/sigstore/pkg/signature"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/shoal-cluster/shoal/cluster/lib/lazyregexp"
)

// These are the annotations of a cosign signature that is stored in the tag sha256-DIGEST.sig; see
// SIGNATURE_SPEC.md of cosign.
const (
	signatureKey   = "dev.cosignproject.cosign/signature"
	certificateKey = "dev.sigstore.cosign/certificate"
	logKey         = "dev.sigstore.cosign/bundle"
	timestampKey   = "dev.sigstore.cosign/rfc3161timestamp"
)

// proofs holds the evidence of who made a keyless signature and when. None of it has been verified yet.
type proofs struct {
	certificate *x509.Certificate
	entries     []*protorekor.TransparencyLogEntry
	timestamps  [][]byte // signed timestamps in the format of RFC 3161
}

// maxProofs limits the number of log entries and timestamps, and thus the work of verifying one signature.
const maxProofs = 32

func proofsOf(s Signature) (*proofs, error) {
	read := annotatedProofs
	if s.Bundle != nil {
		read = bundledProofs
	}
	p, certificate, err := read(s)
	if err != nil {
		return nil, err
	}
	if len(certificate) == 0 {
		return nil, errors.New("the signature was made with a key, and has no certificate")
	}
	if len(p.entries) > maxProofs || len(p.timestamps) > maxProofs {
		return nil, fmt.Errorf("the signature has more than %d log entries or timestamps", maxProofs)
	}
	if p.certificate, err = x509.ParseCertificate(certificate); err != nil {
		return nil, fmt.Errorf("invalid signing certificate: %w", err)
	}
	if _, err := signature.GetDefaultPublicKeyDetails(p.certificate.PublicKey); err != nil {
		// The certificate's key is not supported, for example because it is a short RSA key.
		return nil, fmt.Errorf("invalid signing certificate: %w", err)
	}
	return p, nil
}

// bundleType matches the media types of the supported Sigstore bundle versions, which differ only slightly.
var bundleType = lazyregexp.New(`^application/vnd\.dev\.sigstore\.bundle(\+json;version=0\.[123]|\.v0\.[123](\.\d+)?\+json)$`)

func parseBundle(raw []byte) (*protobundle.Bundle, error) {
	b := &protobundle.Bundle{}
	if err := protojson.Unmarshal(raw, b); err != nil {
		return nil, fmt.Errorf("the signature must be a Sigstore bundle: %w", err)
	}
	if !bundleType().MatchString(b.GetMediaType()) {
		return nil, fmt.Errorf("the Sigstore bundle type %q is not supported", b.GetMediaType())
	}
	return b, nil
}

func bundledProofs(s Signature) (*proofs, []byte, error) {
	b, err := parseBundle(s.Bundle)
	if err != nil {
		return nil, nil, err
	}
	m := b.GetVerificationMaterial()
	p := &proofs{entries: m.GetTlogEntries()}
	// Only in bundle version 0.1 is the log's signed promise to include the entry sufficient. Later versions
	// require an inclusion proof.
	if !strings.Contains(b.GetMediaType(), "0.1") {
		for _, e := range p.entries {
			if e.GetInclusionProof() == nil {
				return nil, nil, errors.New("the signature has no proof of inclusion in the transparency log")
			}
		}
	}
	for _, t := range m.GetTimestampVerificationData().GetRfc3161Timestamps() {
		p.timestamps = append(p.timestamps, t.GetSignedTimestamp())
	}
	certificate := m.GetCertificate().GetRawBytes()
	if chain := m.GetX509CertificateChain().GetCertificates(); len(chain) > 0 {
		// Only the leaf certificate is needed, because the rest of the chain is in the trusted root.
		certificate = chain[0].GetRawBytes()
	}
	return p, certificate, nil
}

func annotatedProofs(s Signature) (*proofs, []byte, error) {
	p, certificate := &proofs{}, []byte(nil)
	if block, _ := pem.Decode([]byte(s.Annotations[certificateKey])); block != nil {
		certificate = block.Bytes
	}
	if text := s.Annotations[logKey]; text != "" {
		entry, err := annotatedEntry(text)
		if err != nil {
			return nil, nil, fmt.Errorf("parse the signature's transparency log entry: %w", err)
		}
		p.entries = append(p.entries, entry)
	}
	if text := s.Annotations[timestampKey]; text != "" {
		var stamp struct{ SignedRFC3161Timestamp []byte }
		if err := json.Unmarshal([]byte(text), &stamp); err != nil {
			return nil, nil, fmt.Errorf("parse the signature's timestamp: %w", err)
		}
		p.timestamps = append(p.timestamps, stamp.SignedRFC3161Timestamp)
	}
	return p, certificate, nil
}

func annotatedEntry(text string) (*protorekor.TransparencyLogEntry, error) {
	var entry struct {
		SignedEntryTimestamp []byte
		Payload              struct {
			Body           []byte
			IntegratedTime int64
			LogIndex       int64
			LogID          string
		}
	}
	if err := json.Unmarshal([]byte(text), &entry); err != nil {
		return nil, err
	}
	id, err := hex.DecodeString(entry.Payload.LogID)
	if err != nil {
		return nil, fmt.Errorf("invalid transparency log ID: %w", err)
	}
	return &protorekor.TransparencyLogEntry{
		LogIndex: entry.Payload.LogIndex, LogId: &protocommon.LogId{KeyId: id}, IntegratedTime: entry.Payload.IntegratedTime,
		InclusionPromise:  &protorekor.InclusionPromise{SignedEntryTimestamp: entry.SignedEntryTimestamp},
		CanonicalizedBody: entry.Payload.Body,
	}, nil
}
