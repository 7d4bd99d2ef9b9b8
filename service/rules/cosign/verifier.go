// Package cosign verifies image signatures that were created by cosign. It does no I/O and contacts no public
// service. The caller provides the keys and trusted roots.
package cosign

import (
	"errors"
	"fmt"
	"strings"

	"github.com/sigstore/sigstore/pkg/cryptoutils"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Signature is one signature as a registry stores it.
type Signature struct {
	// Bundle is a Sigstore bundle in JSON, which cosign 3 attaches to the image.
	Bundle []byte
	// Payload and Annotations are used if Bundle is nil. Payload is the signed data, and Annotations holds
	// the signature and its related data.
	Payload     []byte
	Annotations map[string]string
}

// Verifier checks whether one of several signers has signed an image.
type Verifier struct{ signers []signer }

// signer is a public key or a keyless certificate identity that may sign images.
type signer interface {
	verify(Signature, *content) error
}

// New returns a Verifier for the given signers, or an error that names the invalid field.
func New(s api.Signers) (*Verifier, error) {
	v := &Verifier{}
	for i, text := range s.Keys {
		key, err := parseKey(text)
		if err != nil {
			return nil, fmt.Errorf("public key %d: %w", i+1, err)
		}
		v.signers = append(v.signers, key)
	}
	if s.Keyless() {
		identity, err := newIdentity(s)
		if err != nil {
			return nil, err
		}
		v.signers = append(v.signers, identity)
	}
	return v, nil
}

func parseKey(text string) (publicKey, error) {
	if strings.Contains(text, "PRIVATE KEY") {
		return nil, errors.New("the file is a private key: provide the public key, which cosign writes to cosign.pub")
	}
	public, err := cryptoutils.UnmarshalPEMToPublicKey([]byte(text))
	if err != nil {
		return nil, fmt.Errorf("the key must be a PEM file, such as cosign.pub: %w", err)
	}
	return newPublicKey(public)
}

// maxReason limits the length of error messages from libraries, to keep them readable.
const maxReason = 300

// Verify returns nil if one of the configured signers has signed the image with the given digest.
func (v *Verifier) Verify(digest string, signatures []Signature) error {
	if len(signatures) == 0 {
		return errors.New("the image has no signature")
	}
	var last error
	for _, sig := range signatures {
		c, err := contentOf(sig, digest)
		if err != nil {
			last = err
			continue
		}
		for _, s := range v.signers {
			err := s.verify(sig, c)
			if err == nil {
				return nil
			}
			last = err
		}
	}
	reason := strings.ToValidUTF8(last.Error(), "?")
	if len(reason) > maxReason {
		reason = strings.ToValidUTF8(reason[:maxReason], "") + "..."
	}
	if len(signatures) == 1 {
		return fmt.Errorf("the image's signature is not accepted: %s", reason)
	}
	return fmt.Errorf("none of the image's %d signatures is accepted; the error for the last signature is: %s", len(signatures), reason)
}
