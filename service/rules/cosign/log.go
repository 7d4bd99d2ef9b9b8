package cosign

import (
	"bytes"
	"crypto"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"net/url"
	"time"

	protorekor "github.com/sigstore/protobuf-specs/gen/pb-go/rekor/v1"
	"github.com/sigstore/rekor-tiles/v2/pkg/note"
	"github.com/sigstore/rekor-tiles/v2/pkg/verify"
	"github.com/sigstore/rekor/pkg/util"
	"github.com/sigstore/sigstore-go/pkg/root"
	"github.com/sigstore/sigstore/pkg/signature"
	"github.com/transparency-dev/merkle/proof"
	"github.com/transparency-dev/merkle/rfc6962"
)

// verifyEntry checks that a transparency log contains an entry and that the entry is for this signature. It
// returns when the signature was made, or the zero time if the log did not sign a timestamp.
func verifyEntry(log *root.TransparencyLog, e *protorekor.TransparencyLogEntry, p *proofs, c *content) (time.Time, error) {
	entry, err := parseEntry(e.GetCanonicalizedBody())
	if err != nil {
		return time.Time{}, err
	}
	if !entry.isOf(p, c) {
		return time.Time{}, errors.New("the transparency log entry is about another signature")
	}
	promise := e.GetInclusionPromise().GetSignedEntryTimestamp()
	if e.GetInclusionProof() == nil && len(promise) == 0 {
		return time.Time{}, errors.New("the transparency log entry has no proof of inclusion and no signed timestamp")
	}
	if e.GetInclusionProof() != nil {
		if err := verifyInclusion(log, e, entry.tiled); err != nil {
			return time.Time{}, err
		}
	}
	if len(promise) == 0 {
		return time.Time{}, nil
	}
	return verifyPromise(log, e, promise)
}

// verifyPromise verifies a transparency log's signature over an entry and its time (the signed entry timestamp).
func verifyPromise(log *root.TransparencyLog, e *protorekor.TransparencyLogEntry, promise []byte) (time.Time, error) {
	at := time.Unix(e.GetIntegratedTime(), 0)
	if at.Before(log.ValidityPeriodStart) || !log.ValidityPeriodEnd.IsZero() && at.After(log.ValidityPeriodEnd) {
		return time.Time{}, fmt.Errorf("the transparency log's key was not valid at %s", at.UTC().Format(time.RFC3339))
	}
	// This output is canonical JSON, because the field names are sorted and no value needs escaping.
	text, err := json.Marshal(struct {
		Body           []byte `json:"body"`
		IntegratedTime int64  `json:"integratedTime"`
		LogID          string `json:"logID"`
		LogIndex       int64  `json:"logIndex"`
	}{e.GetCanonicalizedBody(), e.GetIntegratedTime(), hex.EncodeToString(e.GetLogId().GetKeyId()), e.GetLogIndex()})
	if err != nil {
		return time.Time{}, err
	}
	key, err := signature.LoadVerifier(log.PublicKey, crypto.SHA256)
	if err != nil {
		return time.Time{}, err
	}
	if err := key.VerifySignature(bytes.NewReader(promise), bytes.NewReader(text)); err != nil {
		return time.Time{}, fmt.Errorf("verify the transparency log's signature of the entry: %w", err)
	}
	return at, nil
}

// verifyInclusion checks that an entry is included in a Merkle tree whose root the transparency log has
// signed. Rekor 2 stores its tree in tiles, and signs the root in the standard format for tiled logs.
func verifyInclusion(log *root.TransparencyLog, e *protorekor.TransparencyLogEntry, tiled bool) error {
	key, err := signature.LoadVerifier(log.PublicKey, log.SignatureHashFunc)
	if err != nil {
		return err
	}
	if tiled {
		address, err := url.Parse(log.BaseURL)
		if err != nil {
			return err
		}
		origin, err := note.NewNoteVerifier(address.Hostname(), key)
		if err != nil {
			return fmt.Errorf("invalid transparency log URL in the trusted root: %w", err)
		}
		return verify.VerifyLogEntry(e, origin)
	}
	p, checkpoint := e.GetInclusionProof(), &util.SignedCheckpoint{}
	if err := checkpoint.UnmarshalText([]byte(p.GetCheckpoint().GetEnvelope())); err != nil {
		return err
	}
	if !checkpoint.Verify(key) {
		return errors.New("the transparency log has not signed the root of its tree")
	}
	leaf := rfc6962.DefaultHasher.HashLeaf(e.GetCanonicalizedBody())
	return proof.VerifyInclusion(rfc6962.DefaultHasher, uint64(p.GetLogIndex()), checkpoint.Size, leaf, p.GetHashes(), checkpoint.Hash)
}

// entry is a transparency log's record of a signature.
type entry struct {
	signature, certificate []byte
	algorithm              string
	digest                 []byte
	ofStatement            bool // true if digest covers only the in-toto statement, without the DSSE envelope around it
	tiled                  bool // true if the entry is from a Rekor 2 log
}

func (e *entry) isOf(p *proofs, c *content) bool {
	if !e.tiled && e.ofStatement != (c.statement != nil) {
		return false // This kind of log entry is for a different kind of signature.
	}
	sameText := c.hasDigest(e.algorithm, e.digest)
	if e.ofStatement {
		sum := sha256.Sum256(c.statement)
		sameText = bytes.Equal(sum[:], e.digest)
	}
	return sameText && bytes.Equal(e.signature, c.signature) && bytes.Equal(e.certificate, p.certificate.Raw)
}

// hexDigest is a digest in the format that Rekor 1 log entries use.
type hexDigest struct{ Algorithm, Value string }

// parseEntry parses the kinds of transparency log entries that cosign creates.
func parseEntry(raw []byte) (*entry, error) {
	var body struct {
		Kind, APIVersion string
		Spec             struct {
			// These fields are for the Rekor entry kind hashedrekord 0.0.1.
			Data      struct{ Hash hexDigest }
			Signature struct {
				Content   []byte
				PublicKey struct{ Content []byte }
			}
			// These fields are for the Rekor entry kind dsse 0.0.1.
			PayloadHash hexDigest
			Signatures  [1]struct{ Signature, Verifier []byte }
			// This field is for the Rekor entry kind intoto 0.0.2.
			Content struct {
				PayloadHash hexDigest
				Envelope    struct {
					Signatures [1]struct{ Sig, PublicKey []byte }
				}
			}
			// This field is for the entry kind hashedrekord 0.0.2, which Rekor 2 uses.
			HashedRekordV002 struct {
				Data struct {
					Algorithm string
					Digest    []byte
				}
				Signature struct {
					Content  []byte
					Verifier struct {
						X509Certificate struct{ RawBytes []byte }
					}
				}
			}
		}
	}
	if err := json.Unmarshal(raw, &body); err != nil {
		return nil, err
	}
	e, certificate, digest := &entry{}, []byte(nil), hexDigest{}
	switch kind, s := body.Kind+"/"+body.APIVersion, body.Spec; kind {
	case "hashedrekord/0.0.1":
		e.signature, certificate, digest = s.Signature.Content, s.Signature.PublicKey.Content, s.Data.Hash
	case "dsse/0.0.1":
		e.signature, certificate, digest = s.Signatures[0].Signature, s.Signatures[0].Verifier, s.PayloadHash
		e.ofStatement = true
	case "intoto/0.0.2":
		signed := s.Content.Envelope.Signatures[0]
		// The signature is base64-encoded twice in this kind of entry.
		e.signature, _ = base64.StdEncoding.DecodeString(string(signed.Sig))
		certificate, digest, e.ofStatement = signed.PublicKey, s.Content.PayloadHash, true
	case "hashedrekord/0.0.2":
		r := s.HashedRekordV002
		return &entry{
			signature: r.Signature.Content, certificate: r.Signature.Verifier.X509Certificate.RawBytes,
			algorithm: r.Data.Algorithm, digest: r.Data.Digest, tiled: true,
		}, nil
	default:
		return nil, fmt.Errorf("transparency log entries of kind %s are not supported", kind)
	}
	if block, _ := pem.Decode(certificate); block != nil {
		e.certificate = block.Bytes
	}
	e.algorithm = digest.Algorithm
	var err error
	e.digest, err = hex.DecodeString(digest.Value)
	return e, err
}
