package facts

import (
	"maps"
	"net/http"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
)

func TestPlatformImages(t *testing.T) {
	s := newShelf(t, func(next http.Handler) http.Handler { return next })
	digest, err := empty.Image.Digest()
	if err != nil {
		t.Fatal(err)
	}
	ref, err := name.ParseReference(s.image)
	if err != nil {
		t.Fatal(err)
	}
	entry := mutate.IndexAddendum{Add: empty.Image, Descriptor: v1.Descriptor{Platform: &v1.Platform{OS: "linux", Architecture: "arm64"}}}
	for platform, pushed := range map[string]remote.Taggable{"": empty.Image, "linux/arm64/v8": mutate.AppendManifests(empty.Index, entry)} {
		if err := remote.Push(ref, pushed); err != nil {
			t.Fatal(err)
		}
		got, err := New().PlatformImages(t.Context(), s.image, nil)
		if want := map[string]string{platform: digest.String()}; err != nil || !maps.Equal(got, want) {
			t.Errorf("got %v, %v, want %v", got, err, want)
		}
	}
}
