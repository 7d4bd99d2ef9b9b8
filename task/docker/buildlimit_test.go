package docker

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/task/builder"
)

// TestBaseImagesAreGuarded uses a base image with a forbidden ONBUILD instruction, so that every build fails
// before the engine would run the build.
func TestBaseImagesAreGuarded(t *testing.T) {
	const name = "127.0.0.1:5000/base:1"
	digest := "sha256:" + strings.Repeat("a", 64)
	for title, tt := range map[string]struct {
		ports        []uint16
		isHere, pull bool
		requests     []string // the expected requests that make the engine connect to the registry
		want         string
	}{
		"a private port":           {nil, false, false, nil, "registry 127.0.0.1:5000: a loopback"},
		"already here":             {nil, true, false, nil, "ONBUILD ADD"},
		"already here, but --pull": {nil, true, true, nil, "registry 127.0.0.1:5000: a loopback"},
		"a published port":         {[]uint16{5000}, false, false, []string{"resolve", "pull " + digest}, "ONBUILD ADD"},
	} {
		t.Run(title, func(t *testing.T) {
			var mu sync.Mutex
			var requests []string
			e := fakeEngineAt(t, "1.41", func(w http.ResponseWriter, r *http.Request) {
				mu.Lock()
				defer mu.Unlock()
				switch {
				case strings.Contains(r.URL.Path, "/distribution/"):
					requests = append(requests, "resolve")
					fmt.Fprintf(w, `{"Descriptor":{"digest":%q}}`, digest)
				case strings.HasSuffix(r.URL.Path, "/images/create"):
					requests = append(requests, "pull "+r.URL.Query().Get("tag"))
				case tt.isHere || len(requests) == 2:
					fmt.Fprint(w, `{"Os":"linux","Architecture":"amd64","Config":{"OnBuild":["ADD http://a.example/x /x"]}}`)
				default:
					w.WriteHeader(http.StatusNotFound)
				}
			})
			r := &api.BuildRequest{Platform: "linux/amd64", Pull: tt.pull, Limit: &api.BuildLimit{Outbound: &api.OutboundLimit{Ports: tt.ports}}}
			r.Dockerfile = "FROM " + name
			_, err := e.Builds.Build(t.Context(), builder.Job{BuildRequest: r}, io.Discard)
			mu.Lock()
			defer mu.Unlock()
			if err == nil || !strings.Contains(err.Error(), tt.want) || !slices.Equal(requests, tt.requests) {
				t.Errorf("got %v after %q, want %q after %q", err, requests, tt.want, tt.requests)
			}
		})
	}
}
