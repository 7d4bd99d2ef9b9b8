package cosign

import (
	"bytes"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	intoto "github.com/in-toto/attestation/go/v1"
	protobundle "github.com/sigstore/protobuf-specs/gen/pb-go/bundle/v1"
	protodsse "github.com/sigstore/protobuf-specs/gen/pb-go/dsse"
	"google.golang.org/protobuf/encoding/protojson"
)

// content is a signature together with the data that it signs. That data always refers to the image that is
// being verified.
type content struct {
	signature []byte
	text      []byte // the signed data; nil if only its digest is known
	digest    []byte // the SHA-256 digest of the signed data
	statement []byte // the in-toto statement within the signed data that describes the image; set only for the format of cosign 3
}

// contentOf returns the signed content of a signature, or an error if the signature is not for the image with
// the given digest.
func contentOf(s Signature, digest string) (*content, error) {
	if s.Bundle == nil {
		return payloadContent(s, digest)
	}
	b, err := parseBundle(s.Bundle)
	if err != nil {
		return nil, err
	}
	switch signed := b.GetContent().(type) {
	case *protobundle.Bundle_DsseEnvelope:
		return statementContent(signed.DsseEnvelope, digest)
	case *protobundle.Bundle_MessageSignature:
		sum := signed.MessageSignature.GetMessageDigest().GetDigest()
		if "sha256:"+hex.EncodeToString(sum) != digest {
			return nil, errors.New("the signature was made for another image")
		}
		return &content{signature: signed.MessageSignature.GetSignature(), digest: sum}, nil
	}
	return nil, errors.New("the bundle has no signature")
}

// payloadContent parses a signature in the format of cosign 2, which signs a small JSON document that names
// the image.
func payloadContent(s Signature, digest string) (*content, error) {
	raw, err := base64.StdEncoding.DecodeString(s.Annotations[signatureKey])
	if err != nil || len(raw) == 0 {
		return nil, errors.New("the signature is empty or not in base64")
	}
	var document struct {
		Critical struct {
			Image struct {
				Digest string `json:"docker-manifest-digest"`
			}
		}
	}
	if err := json.Unmarshal(s.Payload, &document); err != nil {
		return nil, fmt.Errorf("the signed payload is not a description of an image: %w", err)
	}
	if document.Critical.Image.Digest != digest {
		return nil, fmt.Errorf("the signature was made for another image: %q", document.Critical.Image.Digest)
	}
	sum := sha256.Sum256(s.Payload)
	return &content{signature: raw, text: s.Payload, digest: sum[:]}, nil
}

const (
	statementType = "application/vnd.in-toto+json"
	// signPredicate is the predicate type of in-toto statements that sign an image. Statements of other types
	// do not count, because the same key may also sign, for example, a scanner report that says that the
	// image is vulnerable.
	signPredicate = "https://sigstore.dev/cosign/sign/v1"
)

// statementContent parses a signature in the format of cosign 3, which signs an in-toto statement.
func statementContent(e *protodsse.Envelope, digest string) (*content, error) {
	if len(e.GetSignatures()) != 1 || e.GetPayloadType() != statementType {
		return nil, errors.New("the DSSE envelope must contain exactly one signature of an in-toto statement")
	}
	statement := &intoto.Statement{}
	// Unlike encoding/json, protojson rejects duplicate fields.
	if err := protojson.Unmarshal(e.GetPayload(), statement); err != nil {
		return nil, fmt.Errorf("the signed payload is not an in-toto statement: %w", err)
	}
	algorithm, want, _ := strings.Cut(digest, ":")
	found := false
	for _, s := range statement.GetSubject() {
		found = found || want != "" && s.GetDigest()[algorithm] == want
	}
	if !found {
		return nil, errors.New("the signature was made for another image")
	}
	if statement.GetPredicateType() != signPredicate {
		return nil, fmt.Errorf("the signed statement has type %s, which is not an image signature", statement.GetPredicateType())
	}
	return envelopeContent(e), nil
}

// envelopeContent returns the data that the signature of a DSSE envelope covers: the statement and its type,
// in DSSE's pre-authentication encoding.
func envelopeContent(e *protodsse.Envelope) *content {
	text := fmt.Appendf(nil, "DSSEv1 %d %s %d %s", len(e.GetPayloadType()), e.GetPayloadType(), len(e.GetPayload()), e.GetPayload())
	sum := sha256.Sum256(text)
	return &content{signature: e.GetSignatures()[0].GetSig(), text: text, digest: sum[:], statement: e.GetPayload()}
}

// hasDigest reports whether a digest matches the signed data.
func (c *content) hasDigest(algorithm string, digest []byte) bool {
	switch algorithm {
	case "sha256", "SHA2_256":
		return bytes.Equal(c.digest, digest)
	case "SHA2_384":
		sum := sha512.Sum384(c.text)
		return c.text != nil && bytes.Equal(sum[:], digest)
	case "SHA2_512":
		sum := sha512.Sum512(c.text)
		return c.text != nil && bytes.Equal(sum[:], digest)
	}
	return false
}
