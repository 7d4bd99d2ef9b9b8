package cosign

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"strings"
	"testing"

	protobundle "github.com/sigstore/protobuf-specs/gen/pb-go/bundle/v1"
	protocommon "github.com/sigstore/protobuf-specs/gen/pb-go/common/v1"
	protodsse "github.com/sigstore/protobuf-specs/gen/pb-go/dsse"
	"github.com/sigstore/sigstore/pkg/cryptoutils"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// TestSignedManifest covers a Sigstore bundle that contains a signature of the image's manifest instead of a
// signed statement about the image. In that case, only the manifest's digest is known to the verifier.
func TestSignedManifest(t *testing.T) {
	manifest := []byte("{}")
	sum := sha256.Sum256(manifest)
	p256 := must[*ecdsa.PrivateKey](t)(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	_, ed, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	sign := func(key crypto.Signer, text []byte, hash crypto.Hash) []byte {
		return must[[]byte](t)(key.Sign(rand.Reader, text, hash))
	}
	for name, test := range map[string]struct {
		key       crypto.Signer
		signature []byte
		digest    [sha256.Size]byte
		want      string
	}{
		"valid":                 {p256, sign(p256, sum[:], crypto.SHA256), sum, ""},
		"of another image":      {p256, sign(p256, sum[:], crypto.SHA256), sha256.Sum256(nil), "another image"},
		"of something else":     {p256, sign(p256, make([]byte, 32), crypto.SHA256), sum, "failed to verify signature"},
		"of nothing, Ed25519":   {ed, sign(ed, nil, 0), sum, "failed to verify signature"},
		"of nothing, with hash": {ed, sign(ed, crypto.SHA512.New().Sum(nil), crypto.SHA512), sum, "failed to verify signature"},
	} {
		bundle := must[[]byte](t)(protojson.Marshal(&protobundle.Bundle{
			MediaType: "application/vnd.dev.sigstore.bundle.v0.3+json",
			Content: &protobundle.Bundle_MessageSignature{MessageSignature: &protocommon.MessageSignature{
				MessageDigest: &protocommon.HashOutput{Algorithm: protocommon.HashAlgorithm_SHA2_256, Digest: test.digest[:]}, Signature: test.signature,
			}},
		}))
		v := must[*Verifier](t)(New(api.Signers{Keys: []string{string(must[[]byte](t)(cryptoutils.MarshalPublicKeyToPEM(test.key.Public())))}}))
		err := v.Verify("sha256:"+hex.EncodeToString(sum[:]), []Signature{{Bundle: bundle}})
		if test.want == "" && err != nil || test.want != "" && (err == nil || !strings.Contains(err.Error(), test.want)) {
			t.Errorf("%s: got %v, want %q", name, err, test.want)
		}
	}
}

// TestStatement checks that a DSSE envelope is accepted only if its statement is a signature of the image and
// nothing more.
func TestStatement(t *testing.T) {
	envelope := func(kind, payload string, signatures int) *protodsse.Envelope {
		return &protodsse.Envelope{PayloadType: kind, Payload: []byte(payload), Signatures: make([]*protodsse.Signature, signatures)}
	}
	const statement = `{"subject":[{"digest":{"sha512":"a"}},{"digest":{"sha256":"b"}}],"predicateType":"` + signPredicate + `"}`
	for name, test := range map[string]struct {
		envelope *protodsse.Envelope
		digest   string
		ok       bool
	}{
		"valid":               {envelope(statementType, statement, 1), "sha256:b", true},
		"another image":       {envelope(statementType, statement, 1), "sha256:a", false},
		"no digest":           {envelope(statementType, statement, 1), "sha1:", false},
		"two signatures":      {envelope(statementType, statement, 2), "sha256:b", false},
		"no signature":        {envelope(statementType, statement, 0), "sha256:b", false},
		"another type":        {envelope("application/json", statement, 1), "sha256:b", false},
		"a scanner's report":  {envelope(statementType, strings.ReplaceAll(statement, "sign", "vuln"), 1), "sha256:b", false},
		"two types":           {envelope(statementType, strings.Replace(statement, `"predicateType"`, `"predicateType":"vuln","predicateType"`, 1), 1), "sha256:b", false},
		"type in capitals":    {envelope(statementType, strings.Replace(statement, `"predicateType"`, `"predicateType":"vuln","PREDICATETYPE"`, 1), 1), "sha256:b", false},
		"something different": {envelope(statementType, "x", 1), "sha256:b", false},
	} {
		if _, err := statementContent(test.envelope, test.digest); (err == nil) != test.ok {
			t.Errorf("%s: got %v", name, err)
		}
	}
}
