package controltest

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"io"
	"strings"
	"sync"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/policy/admission"
	"github.com/shoal-cluster/shoal/service/rules/cosign"
)

// Facts is a fake registry and vulnerability scanner. It derives the digest of each image from the image's name.
type Facts struct {
	key    *ecdsa.PrivateKey
	Away   error           // if set, every request fails with this error
	Signed map[string]bool // by digest
	Found  []api.Finding
	// VolumePaths holds the VOLUME instructions of images, by image name.
	VolumePaths map[string][]string
	// Indexes holds the images of each platform, by the digest of the index.
	Indexes map[string]map[string]string

	mu    sync.Mutex
	Asked []string
}

// DigestFor returns the digest that Facts reports for an image.
func DigestFor(image string) string {
	return fmt.Sprintf("sha256:%x", sha256.Sum256([]byte(image)))
}

func (f *Facts) ask(what string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.Asked = append(f.Asked, what)
	return f.Away
}

// Digest implements control.ImageFacts.
func (f *Facts) Digest(_ context.Context, image string, _ []string) (string, error) {
	return DigestFor(image), f.ask("digest")
}

// Volumes implements control.ImageFacts.
func (f *Facts) Volumes(_ context.Context, image string, _ []string) ([]string, error) {
	return f.VolumePaths[image], f.ask("volumes")
}

// PlatformImages implements control.ImageFacts.
func (f *Facts) PlatformImages(_ context.Context, image string, _ []string) (map[string]string, error) {
	_, digest, _ := strings.Cut(image, "@")
	return f.Indexes[digest], f.ask("platforms")
}

// Signatures implements control.ImageFacts.
func (f *Facts) Signatures(_ context.Context, _, digest string, _ []string) ([]cosign.Signature, error) {
	if err := f.ask("signatures"); err != nil || !f.Signed[digest] {
		return nil, err
	}
	payload := []byte(`{"critical":{"image":{"docker-manifest-digest":"` + digest + `"}}}`)
	sum := sha256.Sum256(payload)
	sig, err := ecdsa.SignASN1(rand.Reader, f.key, sum[:])
	return []cosign.Signature{{Payload: payload, Annotations: map[string]string{
		"dev.cosignproject.cosign/signature": base64.StdEncoding.EncodeToString(sig),
	}}}, err
}

// Scan implements control.ImageFacts.
func (f *Facts) Scan(context.Context, string, string, string) (*api.ScanReport, error) {
	return &api.ScanReport{Findings: f.Found}, f.ask("scan")
}

// ScanArchive implements control.ImageFacts. It notes the content of the archive in Asked.
func (f *Facts) ScanArchive(_ context.Context, _, _, _ string, archive io.Reader) (*api.ScanReport, error) {
	content, err := io.ReadAll(archive)
	if err != nil {
		return nil, err
	}
	return &api.ScanReport{Findings: f.Found}, f.ask("scan " + string(content))
}

// Public returns the PEM-encoded public key that verifies the image signatures.
func (f *Facts) Public(t testing.TB) string {
	raw, err := x509.MarshalPKIXPublicKey(f.key.Public())
	if err != nil {
		t.Fatal(err)
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: raw}))
}

// NewPolicyWorld returns a World whose policies use a fake registry and scanner.
func NewPolicyWorld(t testing.TB) (*World, *Facts) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	w, f := New(t), &Facts{key: key, Signed: map[string]bool{}}
	w.Facts = f
	return w, f
}

// Policy creates or replaces an admission policy. The mode defaults to enforce.
func (w *World) Policy(name string, p api.PolicySpec) {
	w.T.Helper()
	if p.Mode == "" {
		p.Mode = api.PolicyEnforce
	}
	if err := admission.SetPolicy(w.T.Context(), w.Control, name, p); err != nil {
		w.T.Fatal(err)
	}
}
