package ca

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/hkdf"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"fmt"
)

// PinnedKey returns the API's key for clients that can pin only the key of a server, and not its CA, such as curl. It is
// derived from the key of the root CA, so all managers have it and no worker does. pin is its fingerprint in curl's format.
func PinnedKey(rootKeyPEM []byte) (key *ecdsa.PrivateKey, pin string, err error) {
	const scalarSize = 32
	raw, err := hkdf.Key(sha256.New, rootKeyPEM, nil, "shoal pinned API key", scalarSize)
	if err == nil {
		key, err = ecdsa.ParseRawPrivateKey(elliptic.P256(), raw)
	}
	if err != nil {
		return nil, "", fmt.Errorf("derive the API's pinned key: %w", err)
	}
	public, err := x509.MarshalPKIXPublicKey(key.Public())
	if err != nil {
		return nil, "", fmt.Errorf("encode the API's pinned key: %w", err)
	}
	sum := sha256.Sum256(public)
	return key, "sha256//" + base64.StdEncoding.EncodeToString(sum[:]), nil
}
