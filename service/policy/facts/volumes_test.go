package facts

import (
	"net/http"
	"slices"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
)

func TestVolumes(t *testing.T) {
	s := newShelf(t, func(next http.Handler) http.Handler { return next })
	image, err := mutate.Config(empty.Image, v1.Config{Volumes: map[string]struct{}{"/var/lib/db": {}, "/etc/db": {}}})
	if err != nil {
		t.Fatal(err)
	}
	index := mutate.AppendManifests(empty.Index,
		mutate.IndexAddendum{Add: empty.Image, Descriptor: v1.Descriptor{Platform: &v1.Platform{OS: "unknown"}}},
		mutate.IndexAddendum{Add: image, Descriptor: v1.Descriptor{Platform: &v1.Platform{OS: "linux", Architecture: "arm64"}}},
	)
	ref, err := name.ParseReference(s.image)
	if err != nil {
		t.Fatal(err)
	}
	for kind, pushed := range map[string]remote.Taggable{"image": image, "index": index} {
		if err := remote.Push(ref, pushed); err != nil {
			t.Fatal(err)
		}
		if got, err := New().Volumes(t.Context(), s.image, nil); err != nil || !slices.Equal(got, []string{"/etc/db", "/var/lib/db"}) {
			t.Errorf("%s: got %q, %v", kind, got, err)
		}
	}
}
