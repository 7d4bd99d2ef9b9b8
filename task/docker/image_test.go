package docker

import (
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/image"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/registryauth"
)

// TestImageFor checks that a container is created from the image that the service's image name referred to
// when the revision was created. The name is used if it still refers to that image.
func TestImageFor(t *testing.T) {
	made := time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)
	old := image.InspectResponse{ID: "sha256:old", Created: made.Add(-time.Hour).Format(time.RFC3339Nano)}
	rebuilt := image.InspectResponse{ID: "sha256:new", Created: made.Add(time.Hour).Format(time.RFC3339Nano)}
	pulled := rebuilt
	pulled.RepoDigests = []string{"web@sha256:manifest"}
	const digest = "web@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
	for name, tt := range map[string]struct {
		image  string
		images map[string]image.InspectResponse
		want   string // the expected image reference, or part of the expected error
	}{
		"the same":            {"web:v1", map[string]image.InspectResponse{"web:v1": old}, "web:v1"},
		"rebuilt":             {"web:v1", map[string]image.InspectResponse{"web:v1": rebuilt, old.ID: old}, old.ID},
		"rebuilt and pruned":  {"web:v1", map[string]image.InspectResponse{"web:v1": rebuilt}, "node h2 has a different image web:v1 than the service was deployed with, which has the ID sha256:old: load that image on the node, or deploy the service again"},
		"untagged":            {"web:v1", map[string]image.InspectResponse{old.ID: old}, old.ID},
		"pulled":              {"web:v1", map[string]image.InspectResponse{"web:v1": pulled}, "web:v1"},
		"never pushed":        {"web:v1", map[string]image.InspectResponse{"web:v1": pulled, old.ID: old}, old.ID},
		"fixed by its digest": {digest, map[string]image.InspectResponse{digest: rebuilt, old.ID: old}, digest},
	} {
		t.Run(name, func(t *testing.T) {
			engine := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				w.Header().Set("Api-Version", "1.41")
				w.Header().Set("Content-Type", "application/json")
				_, path, _ := strings.Cut(r.URL.Path, "/images/")
				found, there := tt.images[strings.TrimSuffix(path, "/json")]
				switch {
				case strings.HasSuffix(r.URL.Path, "/info"):
					_, _ = w.Write([]byte(`{"Name":"h2"}`))
				case path != "" && !there:
					w.WriteHeader(http.StatusNotFound)
				default:
					_ = json.NewEncoder(w).Encode(found)
				}
			}))
			t.Cleanup(engine.Close)
			e := New(Config{Host: "tcp://" + engine.Listener.Addr().String()})
			t.Cleanup(func() { _ = e.Close() })
			c, err := e.Conn.engine(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			r := &api.Revision{Meta: api.Meta{ID: "r", CreatedAt: made}, Images: api.ImageSet{IDs: []string{old.ID}}}
			r.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Image: tt.image}
			got, err := e.Images.imageFor(t.Context(), c, r)
			if err != nil {
				got = err.Error()
			}
			if got != tt.want {
				t.Errorf("%s, want %s", got, tt.want)
			}
		})
	}
}

// TestOrigin tests detecting whether an image came from a registry. containerd's image store lists a digest
// for every image. Engines with API 1.53 or later report which images they pulled. On older engines, only
// images received from other nodes are known not to be from a registry.
func TestOrigin(t *testing.T) {
	of := func(id string, digests ...string) image.InspectResponse {
		return image.InspectResponse{ID: id, RepoDigests: digests}
	}
	for name, tt := range map[string]struct {
		api              string
		in               image.InspectResponse
		identity         string // the identity field that engines with API 1.53 or later add to the inspect response
		registry, unsure bool
	}{
		"built":                      {"1.50", of("sha256:a"), "", false, false},
		"pulled":                     {"1.50", of("sha256:a", "app@sha256:m"), "", true, false},
		"of containerd":              {"1.52", of("sha256:a", "app@sha256:a"), "", false, true},
		"of containerd, received":    {"1.52", of("sha256:received", "app@sha256:received"), "", false, false},
		"of containerd 1.53, built":  {"1.56", of("sha256:a", "app@sha256:a"), `{"Build":[{"Ref":"x"}]}`, false, false},
		"of containerd 1.53, loaded": {"1.56", of("sha256:a", "app@sha256:a"), "null", false, false},
		"of containerd 1.53, pulled": {"1.56", of("sha256:a", "app@sha256:a"), `{"Pull":[{"Repository":"registry.example/app"}]}`, true, false},
	} {
		t.Run(name, func(t *testing.T) {
			e := fakeEngineAt(t, tt.api, func(w http.ResponseWriter, r *http.Request) {
				answer := map[string]any{"Id": tt.in.ID, "RepoDigests": tt.in.RepoDigests}
				if strings.HasPrefix(r.URL.Path, "/v1.53/") {
					answer["Identity"] = json.RawMessage(tt.identity)
				}
				_ = json.NewEncoder(w).Encode(answer)
			})
			if err := e.Images.received.add("sha256:received", receivedImage{Name: "app:latest"}, map[string]bool{}); err != nil {
				t.Fatal(err)
			}
			found, err := e.Images.Image(t.Context(), "app", nil)
			if err != nil || found.Registry != tt.registry || found.Unsure != tt.unsure {
				t.Errorf("from a registry: %v, unsure: %v, %v", found.Registry, found.Unsure, err)
			}
		})
	}
}

// fakeEngineAt returns an Engine that is connected to a fake engine with the given API version.
func fakeEngineAt(t *testing.T, version string, answer http.HandlerFunc) *Engine {
	t.Helper()
	engine := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Api-Version", version)
		w.Header().Set("Content-Type", "application/json")
		if r.URL.Path != "/_ping" {
			answer(w, r)
		}
	}))
	t.Cleanup(engine.Close)
	e := New(Config{Host: "tcp://" + engine.Listener.Addr().String(), FilesDir: t.TempDir(), StateDir: t.TempDir()})
	t.Cleanup(func() { _ = e.Close() })
	if _, err := e.Conn.engine(t.Context()); err != nil {
		t.Fatal(err)
	}
	return e
}

func TestWhyNotPulled(t *testing.T) {
	const lacks = "its registry does not have it"
	for text, want := range map[string]string{
		"pull access denied for x: denied: Your authorization token has expired. Reauthenticate":             registryauth.ExpiredLogin,
		"manifest for nginx:9 not found: manifest unknown: manifest unknown":                                 lacks,
		`failed to resolve reference "docker.io/library/nginx:9": docker.io/library/nginx:9: not found`:      lacks,
		"dial tcp: lookup registry.example: no such host":                                                    "dial tcp: lookup registry.example: no such host",
		"pull access denied for x, repository does not exist or may require 'docker login': denied: no such": "pull access denied for x, repository does not exist or may require 'docker login': denied: no such",
	} {
		if got, _ := whyNotPulled(errors.New(text)); got != want {
			t.Errorf("%s: %s", text, got)
		}
	}
}
