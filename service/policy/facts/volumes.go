package facts

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
)

// Volumes returns the paths of an image's VOLUME instructions, sorted. Of a multi-platform image, it reads the
// first Linux image, because the images of all platforms usually come from one Dockerfile.
func (r *Source) Volumes(ctx context.Context, image string, logins []string) (paths []string, err error) {
	ref, err := name.ParseReference(image)
	if err != nil {
		return nil, err
	}
	err = r.login(ctx, ref.Context(), logins, func(s *session) error {
		manifest, err := s.linuxManifest(ctx, ref)
		if err != nil {
			return err
		}
		content, err := s.blob(ctx, ref.Context().Digest(manifest.Config.Digest.String()))
		if err != nil {
			return err
		}
		file, err := v1.ParseConfigFile(bytes.NewReader(content))
		if err != nil {
			return err
		}
		paths = slices.Sorted(maps.Keys(file.Config.Volumes))
		return nil
	})
	return paths, err
}

// linuxManifest returns the manifest of an image, or that of the first Linux image in an image index.
func (s *session) linuxManifest(ctx context.Context, ref name.Reference) (*v1.Manifest, error) {
	found, err := s.Get(ctx, ref)
	if err != nil {
		return nil, err
	}
	if found.MediaType.IsIndex() {
		index, err := v1.ParseIndexManifest(bytes.NewReader(found.Manifest))
		if err != nil {
			return nil, err
		}
		i := slices.IndexFunc(index.Manifests, func(m v1.Descriptor) bool { return m.Platform == nil || m.Platform.OS == "linux" })
		if i < 0 {
			return nil, errors.New("the image index has no image for Linux")
		}
		if found, err = s.Get(ctx, ref.Context().Digest(index.Manifests[i].Digest.String())); err != nil {
			return nil, err
		}
	}
	return v1.ParseManifest(bytes.NewReader(found.Manifest))
}
