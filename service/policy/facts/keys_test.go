package facts

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"testing"

	"github.com/sigstore/sigstore/pkg/signature"
	"github.com/sigstore/sigstore/pkg/signature/options"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// TestKinds covers different types of keys. cosign chooses the hash algorithm based on the key, and the
// choice differs between cosign releases.
func TestKinds(t *testing.T) {
	curve := func(c elliptic.Curve) crypto.Signer {
		key, err := ecdsa.GenerateKey(c, rand.Reader)
		if err != nil {
			t.Fatal(err)
		}
		return key
	}
	_, ed, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	rsaKey, err := rsa.GenerateKey(rand.Reader, 3072)
	if err != nil {
		t.Fatal(err)
	}
	for name, test := range map[string]struct {
		key  crypto.Signer
		way  signature.LoadOption
		want string
	}{
		"P-256":                  {curve(elliptic.P256()), options.WithHash(crypto.SHA256), ""},
		"P-384":                  {curve(elliptic.P384()), options.WithHash(crypto.SHA384), ""},
		"P-384 with SHA-256":     {curve(elliptic.P384()), options.WithHash(crypto.SHA256), ""},
		"P-384 with a weak hash": {curve(elliptic.P384()), options.WithHash(crypto.SHA224), "the image's signature is not accepted"},
		"P-521":                  {curve(elliptic.P521()), options.WithHash(crypto.SHA512), ""},
		"P-521 with SHA-256":     {curve(elliptic.P521()), options.WithHash(crypto.SHA256), ""},
		"RSA":                    {rsaKey, options.WithHash(crypto.SHA256), ""},
		"Ed25519":                {ed, options.WithHash(0), ""},
		"Ed25519 of the hash":    {ed, options.WithED25519ph(), ""},
	} {
		t.Run(name, func(t *testing.T) {
			key := keyOf(t, test.key, test.way)
			signers := api.Signers{Keys: []string{key.public}}
			s := newShelf(t, nil)
			s.refer(s.digest, key.statement(t, s.digest, signPredicate))
			wantProblem(t, verified(t, s, signers), test.want)
			s = newShelf(t, nil)
			s.attach(s.digest, payload(s.digest), key.sign(t, payload(s.digest)))
			wantProblem(t, verified(t, s, signers), test.want)
		})
	}
}
