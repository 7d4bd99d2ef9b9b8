package cosign

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"errors"

	"github.com/sigstore/sigstore/pkg/signature"
	"github.com/sigstore/sigstore/pkg/signature/options"
)

// publicKey holds one verifier for each signature scheme that cosign may use with a key.
type publicKey []signature.Verifier

func newPublicKey(public crypto.PublicKey) (publicKey, error) {
	var k publicKey
	for _, way := range signatureSchemes(public) {
		v, err := signature.LoadVerifierWithOpts(public, way)
		if err != nil {
			return nil, err
		}
		k = append(k, v)
	}
	return k, nil
}

// signatureSchemes returns the options for the signature schemes that cosign may use with a key. For larger ECDSA
// curves, cosign 3 uses a hash that matches the curve size, while key management services and earlier cosign
// releases use SHA-256. With Ed25519, cosign signs either the message itself or its hash.
func signatureSchemes(public crypto.PublicKey) []signature.LoadOption {
	sha256 := options.WithHash(crypto.SHA256)
	switch key := public.(type) {
	case ed25519.PublicKey:
		return []signature.LoadOption{sha256, options.WithED25519ph()}
	case *ecdsa.PublicKey:
		switch key.Curve {
		case elliptic.P384():
			return []signature.LoadOption{sha256, options.WithHash(crypto.SHA384)}
		case elliptic.P521():
			return []signature.LoadOption{sha256, options.WithHash(crypto.SHA512)}
		}
	}
	return []signature.LoadOption{sha256}
}

// verify checks only the signature itself. Certificates and transparency logs are irrelevant for a signature
// that was made with a key.
func (k publicKey) verify(_ Signature, c *content) error {
	for _, v := range k {
		var opts []signature.VerifyOption
		if c.text == nil {
			if _, ok := v.(*signature.ED25519Verifier); ok {
				// Skip this verifier when only the digest of the signed data is known. The plain Ed25519
				// verifier would ignore the digest and verify a signature of the empty message.
				continue
			}
			opts = append(opts, options.WithDigest(c.digest))
		}
		if v.VerifySignature(bytes.NewReader(c.signature), bytes.NewReader(c.text), opts...) == nil {
			return nil
		}
	}
	return errors.New("failed to verify signature: it was made with another key, or for different content")
}
