package cosign

import (
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"testing"

	protobundle "github.com/sigstore/protobuf-specs/gen/pb-go/bundle/v1"
	protocommon "github.com/sigstore/protobuf-specs/gen/pb-go/common/v1"
	protodsse "github.com/sigstore/protobuf-specs/gen/pb-go/dsse"
	protorekor "github.com/sigstore/protobuf-specs/gen/pb-go/rekor/v1"
	prototrustroot "github.com/sigstore/protobuf-specs/gen/pb-go/trustroot/v1"
	"github.com/sigstore/sigstore-go/pkg/bundle"
	"github.com/sigstore/sigstore-go/pkg/root"
	"github.com/sigstore/sigstore-go/pkg/testing/ca"
	"github.com/sigstore/sigstore-go/pkg/testing/data"
	"github.com/sigstore/sigstore-go/pkg/tlog"
	"github.com/sigstore/sigstore-go/pkg/verify"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// sample is a signature together with everything that is needed to verify it.
type sample struct {
	bundle           *protobundle.Bundle
	root             *prototrustroot.TrustedRoot
	identity, issuer string
	algorithm        string // hash algorithm of the digest
	digest           string // hex-encoded digest of the signed content
}

func (s sample) clone() sample {
	s.bundle, s.root = proto.CloneOf(s.bundle), proto.CloneOf(s.root)
	return s
}

func must[T any](t *testing.T) func(T, error) T {
	return func(v T, err error) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
}

// verify verifies a sample signature. The signed statement may be about any artifact, not only an image.
func (s sample) verify(t *testing.T) error {
	t.Helper()
	i, err := newIdentity(api.Signers{Identity: s.identity, Issuer: s.issuer, TrustedRoot: string(must[[]byte](t)(protojson.Marshal(s.root)))})
	if err != nil {
		return err
	}
	return i.verify(Signature{Bundle: must[[]byte](t)(protojson.Marshal(s.bundle))}, s.content(t))
}

func (s sample) content(t *testing.T) *content {
	t.Helper()
	if e := s.bundle.GetDsseEnvelope(); e != nil {
		return envelopeContent(e)
	}
	m := s.bundle.GetMessageSignature()
	return &content{signature: m.Signature, digest: m.MessageDigest.Digest}
}

// reference verifies a sample signature with the library that cosign uses.
func (s sample) reference(t *testing.T) error {
	t.Helper()
	trusted, err := root.NewTrustedRootFromProtobuf(s.root)
	if err != nil {
		return err
	}
	b, err := bundle.NewBundle(s.bundle)
	if err != nil {
		return err
	}
	options := []verify.VerifierOption{verify.WithObserverTimestamps(1)}
	if len(trusted.RekorLogs()) > 0 {
		options = append(options, verify.WithTransparencyLog(1))
	}
	if len(trusted.CTLogs()) > 0 {
		options = append(options, verify.WithSignedCertificateTimestamps(1))
	}
	v := must[*verify.Verifier](t)(verify.NewVerifier(trusted, options...))
	who := must[verify.CertificateIdentity](t)(verify.NewShortCertificateIdentity(s.issuer, "", s.identity, ""))
	_, err = v.Verify(b, verify.NewPolicy(verify.WithArtifactDigest(s.algorithm, must[[]byte](t)(hex.DecodeString(s.digest))), verify.WithCertificateIdentity(who)))
	return err
}

// published returns a sample signature that was made by the public Sigstore instance or by a private instance.
func published(t *testing.T, file, trusted string) sample {
	t.Helper()
	s := sample{bundle: data.Bundle(t, file).Bundle, root: &prototrustroot.TrustedRoot{}}
	if err := protojson.Unmarshal(must[[]byte](t)(data.TrustedRoot(t, trusted).MarshalJSON()), s.root); err != nil {
		t.Fatal(err)
	}
	return s
}

// simulated returns a sample signature that was made by a simulated Sigstore instance.
func simulated(t *testing.T, key protocommon.PublicKeyDetails, attest func(*ca.VirtualSigstore, []byte) (*ca.TestEntity, error)) sample {
	t.Helper()
	const digest = "6ee0eb490ff832101cf82a3d387c35f29e4230be786978f7acf9e811febf6723"
	i := must[*ca.VirtualSigstore](t)(ca.NewVirtualSigstoreWithSigningAlg(key))
	e := must[*ca.TestEntity](t)(attest(i, []byte(`{"_type":"https://in-toto.io/Statement/v1","subject":[{"digest":{"sha256":"`+digest+`"}}],"predicateType":"`+signPredicate+`","predicate":{}}`)))
	certificate := must[verify.VerificationContent](t)(e.VerificationContent()).Certificate()
	envelope := must[verify.SignatureContent](t)(e.SignatureContent()).EnvelopeContent().RawEnvelope()
	material := &protobundle.VerificationMaterial{
		Content:                   &protobundle.VerificationMaterial_Certificate{Certificate: &protocommon.X509Certificate{RawBytes: certificate.Raw}},
		TimestampVerificationData: &protobundle.TimestampVerificationData{},
	}
	for _, stamp := range must[[][]byte](t)(e.Timestamps()) {
		material.TimestampVerificationData.Rfc3161Timestamps = append(material.TimestampVerificationData.Rfc3161Timestamps, &protocommon.RFC3161SignedTimestamp{SignedTimestamp: stamp})
	}
	entries, err := e.TlogEntries()
	if err != nil {
		t.Fatal(err)
	}
	for _, entry := range entries {
		e := entry.TransparencyLogEntry()
		if e.InclusionProof == nil {
			e.KindVersion = &protorekor.KindVersion{Kind: "dsse", Version: "0.0.1"}
			e.InclusionPromise = &protorekor.InclusionPromise{SignedEntryTimestamp: must[[]byte](t)(i.RekorSignPayload(tlog.RekorPayload{
				Body: e.CanonicalizedBody, IntegratedTime: e.IntegratedTime, LogIndex: e.LogIndex, LogID: hex.EncodeToString(e.LogId.KeyId),
			}))}
		}
		material.TlogEntries = append(material.TlogEntries, e)
	}
	logs := i.RekorLogs()
	for id, l := range logs {
		l.ID = must[[]byte](t)(hex.DecodeString(id))
	}
	trusted := must[*root.TrustedRoot](t)(root.NewTrustedRoot(root.TrustedRootMediaType01, i.FulcioCertificateAuthorities(), nil, i.TimestampingAuthorities(), logs))
	s := sample{
		root: &prototrustroot.TrustedRoot{}, identity: "release@acme.example", issuer: "https://token.example.com", algorithm: "sha256", digest: digest,
		bundle: &protobundle.Bundle{
			MediaType: "application/vnd.dev.sigstore.bundle+json;version=0.1", VerificationMaterial: material,
			Content: &protobundle.Bundle_DsseEnvelope{DsseEnvelope: &protodsse.Envelope{
				Payload: must[[]byte](t)(base64.StdEncoding.DecodeString(envelope.Payload)), PayloadType: envelope.PayloadType,
				Signatures: []*protodsse.Signature{{Sig: must[[]byte](t)(base64.StdEncoding.DecodeString(envelope.Signatures[0].Sig))}},
			}},
		},
	}
	if err := protojson.Unmarshal(must[[]byte](t)(json.Marshal(trusted)), s.root); err != nil {
		t.Fatal(err)
	}
	return s
}

// samples returns a signature for each kind of transparency log entry: one from the public Sigstore instance,
// one from a private instance, and two from a simulated instance. The last signature uses a Rekor 2 log.
func samples(t *testing.T) []sample {
	t.Helper()
	npm := published(t, "sigstore.js@2.0.0-provenance.sigstore.json", "public-good.json")
	npm.identity, npm.issuer = "https://github.com/sigstore/sigstore-js/.github/workflows/release.yml@refs/heads/main", "https://token.actions.githubusercontent.com"
	npm.algorithm, npm.digest = "sha512", "46d4e2f74c4877316640000a6fdf8a8b59f1e0847667973e9859f774dd31b8f1e0937813b777fb66a2ac67d50540fe34640966eee9fc2ccca387082b4c85cd3c"
	private := published(t, "othername.sigstore.json", "scaffolding.json")
	private.identity, private.issuer = "foo!oidc.local", "http://oidc.local:8080"
	private.algorithm, private.digest = "sha256", hex.EncodeToString(private.bundle.GetMessageSignature().GetMessageDigest().GetDigest())
	dsse := simulated(t, protocommon.PublicKeyDetails_PKIX_ECDSA_P256_SHA_256, func(i *ca.VirtualSigstore, body []byte) (*ca.TestEntity, error) {
		return i.Attest("release@acme.example", "https://token.example.com", body)
	})
	return []sample{npm, private, dsse, tiledSample(t, protocommon.PublicKeyDetails_PKIX_ECDSA_P256_SHA_256)}
}

func tiledSample(t *testing.T, key protocommon.PublicKeyDetails) sample {
	t.Helper()
	s := simulated(t, key, func(i *ca.VirtualSigstore, body []byte) (*ca.TestEntity, error) {
		return i.AttestHashedRekordV2("release@acme.example", "https://token.example.com", body)
	})
	s.bundle.MediaType = "application/vnd.dev.sigstore.bundle.v0.3+json"
	return s
}

func largerKeys(t *testing.T) []sample {
	t.Helper()
	return []sample{tiledSample(t, protocommon.PublicKeyDetails_PKIX_ECDSA_P384_SHA_384), tiledSample(t, protocommon.PublicKeyDetails_PKIX_ECDSA_P521_SHA_512)}
}

// flip corrupts b by flipping one bit of its middle byte.
func flip(b []byte) { b[len(b)/2] ^= 1 }
