package facts

import (
	"net/http"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/random"
	"github.com/google/go-containerregistry/pkg/v1/remote"
)

func TestPlatformDigest(t *testing.T) {
	s := newShelf(t, func(next http.Handler) http.Handler { return next })
	var index v1.ImageIndex = empty.Index
	digests := map[string]string{}
	for _, p := range []v1.Platform{
		{OS: "linux", Architecture: "arm", Variant: "v6"},
		{OS: "linux", Architecture: "arm", Variant: "v7"},
		{OS: "linux", Architecture: "arm64", Variant: "v8"},
	} {
		image, err := random.Image(16, 1)
		if err != nil {
			t.Fatal(err)
		}
		digest, err := image.Digest()
		if err != nil {
			t.Fatal(err)
		}
		digests[p.Variant] = digest.String()
		index = mutate.AppendManifests(index, mutate.IndexAddendum{Add: image, Descriptor: v1.Descriptor{Platform: &p}})
	}
	ref, err := name.ParseReference(s.image)
	if err != nil {
		t.Fatal(err)
	}
	if err := remote.WriteIndex(ref, index); err != nil {
		t.Fatal(err)
	}
	for platform, want := range map[string]string{"linux/arm/v6": digests["v6"], "linux/arm": digests["v7"], "linux/arm64": digests["v8"], "linux/386": ""} {
		if got, err := New().PlatformDigest(t.Context(), s.image, platform, nil); got != want || (err == nil) != (want != "") {
			t.Errorf("%s: got %q, %v, want %q", platform, got, err, want)
		}
	}
}
