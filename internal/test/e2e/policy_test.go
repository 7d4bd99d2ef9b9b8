package e2e

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/static"
	"github.com/google/go-containerregistry/pkg/v1/types"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// onlySigned checks that an admission policy rejects an image from a private registry until the image is
// signed. Services that are already running must not be affected.
func onlySigned(t *testing.T, m *testbed.Host, image, user, password, existing string) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	public, err := x509.MarshalPKIXPublicKey(key.Public())
	if err != nil {
		t.Fatal(err)
	}
	host, _, _ := strings.Cut(image, "/")
	pipe(t, m, string(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: public})),
		"policy", "set", "signed", "--image", host, "--signed-by", "/dev/stdin")
	testbed.Must(t, m.Shoal("service", "update", "-d", "--label-add", "still=works", existing))
	create := append([]string{"service", "create", "-d", "--name", "signed", "--no-resolve-image"}, onWorker(image)...)
	r := m.Shoal(create...)
	if r.Code == 0 {
		t.Fatal("an image without a signature was accepted")
	}
	contains(t, r.Stderr, "policy signed refuses image "+image, "the image has no signature")

	digest := sign(t, m, key, image, user, password)
	testbed.Must(t, m.Shoal(create...))
	if got := service(t, m, "signed").Spec.TaskTemplate.ContainerSpec.Image; got != image+"@"+digest {
		t.Errorf("the service has image %s, and %s was checked", got, digest)
	}
	testbed.Eventually(t, patience, running(t, m, "signed", 1))
	testbed.Must(t, m.Shoal("service", "rm", "signed"))
	testbed.Must(t, m.Shoal("policy", "rm", "signed"))
}

// sign signs an image as cosign does, and returns its digest.
func sign(t *testing.T, m *testbed.Host, key *ecdsa.PrivateKey, image, user, password string) string {
	t.Helper()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	ref, err := name.ParseReference(image)
	must(err)
	login := []remote.Option{remote.WithAuth(&authn.Basic{Username: user, Password: password}), remote.WithTransport(m.HTTP().Transport)}
	at, err := remote.Head(ref, login...)
	must(err)
	payload := []byte(`{"critical":{"identity":{"docker-reference":""},"image":{"docker-manifest-digest":"` + at.Digest.String() + `"},"type":"cosign container image signature"},"optional":null}`)
	sum := sha256.Sum256(payload)
	sig, err := ecdsa.SignASN1(rand.Reader, key, sum[:])
	must(err)
	signed, err := mutate.Append(mutate.MediaType(empty.Image, types.OCIManifestSchema1), mutate.Addendum{
		Layer:       static.NewLayer(payload, "application/vnd.dev.cosign.simplesigning.v1+json"),
		Annotations: map[string]string{"dev.cosignproject.cosign/signature": base64.StdEncoding.EncodeToString(sig)},
	})
	must(err)
	must(remote.Write(ref.Context().Tag("sha256-"+at.Digest.Hex+".sig"), signed, login...))
	return at.Digest.String()
}
