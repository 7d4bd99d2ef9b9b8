package facts

import (
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/random"
	"github.com/google/go-containerregistry/pkg/v1/remote"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// TestImageProofs checks that the registry's manifests prove which image a digest refers to on a given platform.
func TestImageProofs(t *testing.T) {
	s := newShelf(t, nil)
	ids, index := map[string]string{}, v1.ImageIndex(empty.Index)
	for _, arch := range []string{"amd64", "arm64"} {
		img, err := random.Image(100, 1)
		s.must(err)
		id, err := img.ConfigName()
		s.must(err)
		ids[arch] = id.String()
		index = mutate.AppendManifests(index, mutate.IndexAddendum{Add: img, Descriptor: v1.Descriptor{Platform: &v1.Platform{OS: "linux", Architecture: arch}}})
	}
	s.must(remote.WriteIndex(s.repo.Tag("many"), index))
	digest, err := index.Digest()
	s.must(err)
	single, err := remote.Image(s.repo.Digest(s.digest))
	s.must(err)
	id, err := single.ConfigName()
	s.must(err)
	for image, id := range map[string]string{
		s.repo.Name() + ":many@" + digest.String(): ids["amd64"],
		s.repo.Name() + "@" + s.digest:             id.String(),
	} {
		kind := api.ImageKind("linux/amd64", false)
		proofs, err := New().ImageProofs(t.Context(), image, kind, nil)
		if err != nil || len(proofs) != 1 || !proofs[0].Proves(image, id, kind) || proofs[0].Proves(image, ids["arm64"], kind) {
			t.Errorf("%s: %+v, %v", image, proofs, err)
		}
	}
}
