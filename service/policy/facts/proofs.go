package facts

import (
	"context"
	"fmt"
	"strings"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// maxProofs limits how many images of one platform are taken from an image index. An index has one such image
// for each CPU variant.
const maxProofs = 4

// maxProof limits the size of an image's manifests, in bytes. Nodes receive the manifests JSON-encoded in a
// response from the leader, whose size is also limited (rpc.MaxBody). Typical manifests have a few thousand
// bytes.
const maxProof = 100 << 10

// ImageProofs fetches from the registry the manifests of an image that is pinned to a digest, so that they
// can be sent to nodes. For a multi-platform image, it returns the index together with the manifests for the
// requested platform. It implements remote.Manifests.
func (r *Source) ImageProofs(ctx context.Context, image, kind string, logins []string) (out []api.ImageProof, err error) {
	at, err := name.NewDigest(image)
	if err != nil {
		return nil, err
	}
	platform, _, _ := strings.Cut(kind, " ")
	err = r.login(ctx, at.Context(), logins, func(s *session) error {
		out = nil
		top, err := s.Get(ctx, at)
		if err != nil {
			return err
		}
		if !top.MediaType.IsIndex() {
			out = []api.ImageProof{{Manifest: string(top.Manifest)}}
			return nil
		}
		index, err := v1.ParseIndexManifest(strings.NewReader(string(top.Manifest)))
		if err != nil {
			return fmt.Errorf("index %s: %w", at.DigestStr(), err)
		}
		for _, m := range index.Manifests {
			if m.Platform == nil || m.Platform.OS+"/"+m.Platform.Architecture != platform || len(out) == maxProofs {
				continue
			}
			one, err := s.Get(ctx, at.Context().Digest(m.Digest.String()))
			if err != nil {
				return err
			}
			out = append(out, api.ImageProof{Index: string(top.Manifest), Manifest: string(one.Manifest)})
		}
		return nil
	})
	for _, p := range out {
		if size := len(p.Index) + len(p.Manifest); size > maxProof {
			return nil, fmt.Errorf("the manifests of %s have %d bytes, but at most %d bytes can be sent to nodes", image, size, maxProof)
		}
	}
	return out, err
}
