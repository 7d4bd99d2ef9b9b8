package facts

import (
	"bytes"
	"cmp"
	"context"
	"fmt"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/remote"
)

// PlatformDigest returns the digest of the image for one platform, such as linux/arm/v6, in a multi-platform
// image index.
func (r *Source) PlatformDigest(ctx context.Context, image, platform string, logins []string) (string, error) {
	ref, err := name.ParseReference(image)
	if err != nil {
		return "", err
	}
	wanted, err := v1.ParsePlatform(platform)
	if err != nil {
		return "", err
	}
	var index *v1.IndexManifest
	err = r.login(ctx, ref.Context(), logins, func(s *session) error {
		top, err := s.Get(ctx, ref)
		if err == nil {
			index, err = v1.ParseIndexManifest(bytes.NewReader(top.Manifest))
		}
		return err
	})
	if err != nil {
		return "", err
	}
	for _, m := range index.Manifests {
		if m.Platform != nil && withVariant(*m.Platform) == withVariant(*wanted) {
			return m.Digest.String(), nil
		}
	}
	return "", fmt.Errorf("the image index has no image for platform %s", platform)
}

// PlatformImages returns the digests of the images in an index by platform, such as linux/arm/v7. An image that is no
// index has its own digest under the key "", and so has an entry without a platform.
func (r *Source) PlatformImages(ctx context.Context, image string, logins []string) (map[string]string, error) {
	ref, err := name.ParseReference(image)
	if err != nil {
		return nil, err
	}
	var top *remote.Descriptor
	err = r.login(ctx, ref.Context(), logins, func(s *session) (err error) {
		top, err = s.Get(ctx, ref)
		return err
	})
	if err != nil {
		return nil, err
	}
	if !top.MediaType.IsIndex() {
		return map[string]string{"": top.Digest.String()}, nil
	}
	index, err := v1.ParseIndexManifest(bytes.NewReader(top.Manifest))
	if err != nil {
		return nil, err
	}
	digests := map[string]string{}
	for _, m := range index.Manifests {
		platform := ""
		if m.Platform != nil {
			platform = withVariant(*m.Platform)
		}
		digests[platform] += m.Digest.String() // A platform can have an image for each compression format.
	}
	return digests, nil
}

// withVariant returns the name of a platform including its CPU variant. If the platform has no variant, it
// uses the default that Docker engines assume.
func withVariant(p v1.Platform) string {
	usual := map[string]string{"amd64": "v1", "arm": "v7", "arm64": "v8"}
	return p.OS + "/" + p.Architecture + "/" + cmp.Or(p.Variant, usual[p.Architecture])
}
