package facts

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/random"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/static"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"github.com/secure-systems-lab/go-securesystemslib/dsse"
	protobundle "github.com/sigstore/protobuf-specs/gen/pb-go/bundle/v1"
	protocommon "github.com/sigstore/protobuf-specs/gen/pb-go/common/v1"
	protodsse "github.com/sigstore/protobuf-specs/gen/pb-go/dsse"
	"github.com/sigstore/sigstore-go/pkg/bundle"
	"github.com/sigstore/sigstore-go/pkg/root"
	"github.com/sigstore/sigstore-go/pkg/testing/ca"
	"github.com/sigstore/sigstore-go/pkg/tlog"
	"github.com/sigstore/sigstore/pkg/cryptoutils"
	"github.com/sigstore/sigstore/pkg/signature"
	sigdsse "github.com/sigstore/sigstore/pkg/signature/dsse"
	"github.com/sigstore/sigstore/pkg/signature/options"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// shelf is a local test registry that contains one image.
type shelf struct {
	t      *testing.T
	image  string // image reference, including the tag
	repo   name.Repository
	digest string
}

// newShelf starts a test registry. If around is not nil, it wraps the registry's handler and may interfere
// with requests.
func newShelf(t *testing.T, around func(http.Handler) http.Handler) *shelf {
	t.Helper()
	handler := registry.New(registry.WithReferrersSupport(true), registry.Logger(log.New(io.Discard, "", 0)))
	open := httptest.NewServer(handler) // direct access to the registry, used to push the test data
	t.Cleanup(open.Close)
	s := &shelf{t: t}
	s.repo = s.repository(open.URL)
	s.digest = s.push("v1", nil)
	if around != nil {
		closed := httptest.NewServer(around(handler))
		t.Cleanup(closed.Close)
		s.image = s.repository(closed.URL).Tag("v1").Name()
	} else {
		s.image = s.repo.Tag("v1").Name()
	}
	return s
}

func (s *shelf) repository(url string) name.Repository {
	repo, err := name.NewRepository(strings.TrimPrefix(url, "http://") + "/acme/web")
	s.must(err)
	return repo
}

func (s *shelf) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// push stores an image under a tag and returns the image's digest. If img is nil, a random image is stored.
func (s *shelf) push(tag string, img v1.Image) string {
	s.t.Helper()
	var err error
	if img == nil {
		img, err = random.Image(100, 1)
		s.must(err)
	}
	s.must(remote.Write(s.repo.Tag(tag), img))
	digest, err := img.Digest()
	s.must(err)
	return digest.String()
}

// payload returns the payload that cosign signs for a signature stored under the tag sha256-DIGEST.sig.
func payload(digest string) []byte {
	return []byte(`{"critical":{"identity":{"docker-reference":"acme/web"},"image":{"docker-manifest-digest":"` + digest + `"},"type":"cosign container image signature"},"optional":null}`)
}

// attach stores a signed payload in the registry under the signature tag, as cosign 2 does.
func (s *shelf) attach(digest string, signed []byte, annotations map[string]string) {
	s.t.Helper()
	img, err := mutate.Append(empty.Image, mutate.Addendum{
		Layer: static.NewLayer(signed, "application/vnd.dev.cosign.simplesigning.v1+json"), Annotations: annotations,
	})
	s.must(err)
	s.push(strings.Replace(digest, ":", "-", 1)+".sig", mutate.MediaType(img, types.OCIManifestSchema1))
}

// refer stores a Sigstore bundle as a referrer of the image, as cosign 3 does, and returns the digest of the
// bundle's manifest.
func (s *shelf) refer(digest string, raw []byte) string {
	s.t.Helper()
	img, err := mutate.AppendLayers(mutate.ConfigMediaType(mutate.MediaType(empty.Image, types.OCIManifestSchema1), "application/vnd.dev.sigstore.bundle.v0.3+json"),
		static.NewLayer(raw, "application/vnd.dev.sigstore.bundle.v0.3+json"))
	s.must(err)
	return s.pushReferrer(digest, img)
}

func (s *shelf) pushReferrer(digest string, img v1.Image) string {
	s.t.Helper()
	subject, err := remote.Head(s.repo.Digest(digest))
	s.must(err)
	referring, ok := mutate.Subject(img, *subject).(v1.Image)
	if !ok {
		s.t.Fatal("no image")
	}
	return s.push("bundle", referring)
}

// keyPair is a key pair of the kind that "cosign generate-key-pair" creates.
type keyPair struct {
	signature.SignerVerifier
	public string
}

func newKey(t *testing.T) keyPair {
	t.Helper()
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return keyOf(t, private, options.WithHash(crypto.SHA256))
}

// keyOf returns a key pair that signs with the given private key and signing options.
func keyOf(t *testing.T, private crypto.Signer, way ...signature.LoadOption) keyPair {
	t.Helper()
	signer, err := signature.LoadSignerVerifierWithOpts(private, way...)
	if err != nil {
		t.Fatal(err)
	}
	text, err := cryptoutils.MarshalPublicKeyToPEM(private.Public())
	if err != nil {
		t.Fatal(err)
	}
	return keyPair{signer, string(text)}
}

// sign signs a payload and returns the layer annotations that hold the signature.
func (k keyPair) sign(t *testing.T, signed []byte) map[string]string {
	t.Helper()
	raw, err := k.SignMessage(strings.NewReader(string(signed)))
	if err != nil {
		t.Fatal(err)
	}
	return map[string]string{"dev.cosignproject.cosign/signature": base64.StdEncoding.EncodeToString(raw)}
}

// statement returns a bundle with a signed statement about an image.
func (k keyPair) statement(t *testing.T, digest, predicate string) []byte {
	t.Helper()
	signer, err := dsse.NewEnvelopeSigner(&sigdsse.SignerAdapter{SignatureSigner: k})
	if err != nil {
		t.Fatal(err)
	}
	body := `{"_type":"https://in-toto.io/Statement/v1","subject":[{"digest":{"sha256":"` + strings.TrimPrefix(digest, "sha256:") + `"}}],"predicateType":"` + predicate + `","predicate":{}}`
	e, err := signer.SignPayload(context.Background(), "application/vnd.in-toto+json", []byte(body))
	if err != nil {
		t.Fatal(err)
	}
	raw, err := base64.StdEncoding.DecodeString(e.Signatures[0].Sig)
	if err != nil {
		t.Fatal(err)
	}
	b, err := bundle.NewBundle(&protobundle.Bundle{
		MediaType: "application/vnd.dev.sigstore.bundle.v0.3+json",
		VerificationMaterial: &protobundle.VerificationMaterial{
			Content: &protobundle.VerificationMaterial_PublicKey{PublicKey: &protocommon.PublicKeyIdentifier{Hint: "any"}},
		},
		Content: &protobundle.Bundle_DsseEnvelope{DsseEnvelope: &protodsse.Envelope{
			Payload: []byte(body), PayloadType: e.PayloadType, Signatures: []*protodsse.Signature{{Sig: raw}},
		}},
	})
	if err != nil {
		t.Fatal(err)
	}
	text, err := b.MarshalJSON()
	if err != nil {
		t.Fatal(err)
	}
	return text
}

// instance is a Sigstore instance: certificate authority, transparency log and clock.
type instance struct{ *ca.VirtualSigstore }

func newInstance(t *testing.T) instance {
	t.Helper()
	v, err := ca.NewVirtualSigstore()
	if err != nil {
		t.Fatal(err)
	}
	return instance{v}
}

// root returns the trusted_root.json of the Sigstore instance.
func (i instance) root(t *testing.T) string {
	t.Helper()
	logs := i.RekorLogs()
	for id, l := range logs {
		raw, err := hex.DecodeString(id)
		if err != nil {
			t.Fatal(err)
		}
		l.ID = raw
	}
	r, err := root.NewTrustedRoot(root.TrustedRootMediaType01, i.FulcioCertificateAuthorities(), nil, i.TimestampingAuthorities(), logs)
	if err != nil {
		t.Fatal(err)
	}
	text, err := json.Marshal(r)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// sign creates a keyless signature of a payload and returns the layer annotations that hold the signature.
func (i instance) sign(t *testing.T, who, issuer string, signed []byte) map[string]string {
	t.Helper()
	e, err := i.Sign(who, issuer, signed)
	if err != nil {
		t.Fatal(err)
	}
	content, err := e.VerificationContent()
	if err != nil {
		t.Fatal(err)
	}
	certificate, err := cryptoutils.MarshalCertificateToPEM(content.Certificate())
	if err != nil {
		t.Fatal(err)
	}
	sig, err := e.SignatureContent()
	if err != nil {
		t.Fatal(err)
	}
	entries, err := e.TlogEntries()
	if err != nil {
		t.Fatal(err)
	}
	entry := entries[0].TransparencyLogEntry()
	promised := tlog.RekorPayload{
		Body: base64.StdEncoding.EncodeToString(entry.GetCanonicalizedBody()), IntegratedTime: entry.GetIntegratedTime(),
		LogIndex: entry.GetLogIndex(), LogID: hex.EncodeToString(entry.GetLogId().GetKeyId()),
	}
	promise, err := i.RekorSignPayload(promised)
	if err != nil {
		t.Fatal(err)
	}
	entered, err := json.Marshal(map[string]any{"SignedEntryTimestamp": promise, "Payload": promised})
	if err != nil {
		t.Fatal(err)
	}
	return map[string]string{
		"dev.cosignproject.cosign/signature": base64.StdEncoding.EncodeToString(sig.Signature()),
		"dev.sigstore.cosign/certificate":    string(certificate),
		"dev.sigstore.cosign/bundle":         string(entered),
	}
}

func otherDigest() string {
	sum := sha256.Sum256([]byte("another"))
	return "sha256:" + hex.EncodeToString(sum[:])
}

const (
	issuer  = "https://token.example.com"
	builder = "release@acme.example"
)

func (i instance) signers(t *testing.T, change func(*api.Signers)) api.Signers {
	s := api.Signers{Identity: builder, Issuer: issuer, TrustedRoot: i.root(t)}
	if change != nil {
		change(&s)
	}
	return s
}
