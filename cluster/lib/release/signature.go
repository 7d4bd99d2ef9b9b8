package release

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/sha256"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
)

// PublicKey verifies a publisher's signatures. They use ECDSA with P-256 and SHA-256, because the stock openssl of
// Linux and macOS can verify that:
//
//	openssl dgst -sha256 -verify KEY -signature SHA256SUMS.sig SHA256SUMS
type PublicKey struct {
	key *ecdsa.PublicKey
}

// ParsePublicKey parses a public key in PEM format.
func ParsePublicKey(text []byte) (*PublicKey, error) {
	block, _ := pem.Decode(text)
	if block == nil || block.Type != "PUBLIC KEY" {
		return nil, errors.New(`not a public key in PEM format, which begins with "-----BEGIN PUBLIC KEY-----"`)
	}
	parsed, err := x509.ParsePKIXPublicKey(block.Bytes)
	if err != nil {
		return nil, fmt.Errorf("invalid public key: %w", err)
	}
	key, ok := parsed.(*ecdsa.PublicKey)
	if !ok || key.Curve != elliptic.P256() {
		return nil, errors.New("the public key is not an ECDSA P-256 key")
	}
	return &PublicKey{key}, nil
}

// ReadPublicKey reads a public key from a PEM file.
func ReadPublicKey(path string) (*PublicKey, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("read the public key: %w", err)
	}
	key, err := ParsePublicKey(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return key, nil
}

func (k *PublicKey) verify(checksums, signature []byte) error {
	if len(signature) == 0 {
		return fmt.Errorf("the release has no signature (%s), so the public key cannot verify it", SignatureFile)
	}
	digest := sha256.Sum256(checksums)
	if !ecdsa.VerifyASN1(k.key, digest[:], signature) {
		return fmt.Errorf("the signature of %s is invalid: the release was signed with another key, or was changed", ChecksumFile)
	}
	return nil
}
