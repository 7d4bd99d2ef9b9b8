package docker

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/outbound"
	"github.com/shoal-cluster/shoal/task/builder"
)

// TestBaseImageOfAnotherPlatform tests pulling base images for other platforms on an amd64 node. The base
// image's forbidden ONBUILD instruction stops each build after the pull.
func TestBaseImageOfAnotherPlatform(t *testing.T) {
	const (
		name     = "10.0.0.5:5000/base"
		index    = "application/vnd.oci.image.index.v1+json"
		manifest = "application/vnd.oci.image.manifest.v1+json"
	)
	top, arm := "sha256:"+strings.Repeat("a", 64), "sha256:"+strings.Repeat("b", 64)
	for title, tt := range map[string]struct{ from, mediaType, arch, pull string }{
		"the only platform":        {name, manifest, "arm64", top + " linux/amd64"},
		"the only platform, named": {"--platform=linux/arm64 " + name, manifest, "arm64", top + " linux/arm64"},
		"one of an index":          {"--platform=linux/arm64 " + name, index, "arm64", arm + " linux/arm64"},
		"one of a pinned index":    {"--platform=arm64 " + name + ":1@" + top, index, "arm64", arm + " linux/arm64"},
		"a variant of the node's":  {"--platform=linux/amd64/v4 " + name, index, "amd64", top + " linux/amd64"},
	} {
		t.Run(title, func(t *testing.T) {
			var mu sync.Mutex
			var pulls []string
			e := fakeEngineAt(t, "1.41", func(w http.ResponseWriter, r *http.Request) {
				mu.Lock()
				defer mu.Unlock()
				switch {
				case strings.Contains(r.URL.Path, "/distribution/"):
					fmt.Fprintf(w, `{"Descriptor":{"digest":%q,"mediaType":%q}}`, top, tt.mediaType)
				case strings.HasSuffix(r.URL.Path, "/images/create"):
					pulls = append(pulls, r.URL.Query().Get("tag")+" "+r.URL.Query().Get("platform"))
				case len(pulls) > 0:
					fmt.Fprintf(w, `{"Os":"linux","Architecture":%q,"Config":{"OnBuild":["ADD http://a.example/x /x"]}}`, tt.arch)
				default:
					w.WriteHeader(http.StatusNotFound)
				}
			})
			e.Builds.platformDigest = func(ctx context.Context, image, platform string, _ []string) (string, error) {
				if !strings.HasSuffix(image, top) || platform != "linux/arm64" || outbound.RegistryLimit(ctx, api.ImageHost(name)) == nil {
					t.Errorf("asked for %s of %s, or without a limit", platform, image)
				}
				return arm, nil
			}
			r := &api.BuildRequest{Platform: "linux/amd64", Limit: &api.BuildLimit{Outbound: &api.OutboundLimit{}}}
			r.Dockerfile = "FROM " + tt.from
			_, err := e.Builds.Build(t.Context(), builder.Job{BuildRequest: r}, io.Discard)
			mu.Lock()
			defer mu.Unlock()
			if err == nil || !strings.Contains(err.Error(), "ONBUILD ADD") || !slices.Equal(pulls, []string{tt.pull}) {
				t.Errorf("got %v after the pulls %q, want the refusal of ONBUILD after %q", err, pulls, tt.pull)
			}
		})
	}
}
