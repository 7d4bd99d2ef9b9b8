package engine

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/events"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/image"
	"github.com/docker/docker/api/types/registry"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/api/types/system"
	"github.com/docker/docker/client"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/internal/test/simulation/outside"
	"github.com/shoal-cluster/shoal/service/deploy"
	"github.com/shoal-cluster/shoal/task/docker"
	"github.com/shoal-cluster/shoal/task/images"
)

// imageHost is an image store behind the Docker API, with the product's clients. Its work takes no time.
type imageHost struct {
	t        *testing.T
	store    *imageStore
	used     sync.Map // The keys are the IDs of images that count as used by a container.
	client   *client.Client
	executor *docker.Engine
}

func newImageHost(t *testing.T, name string) *imageHost {
	h := &imageHost{t: t}
	isUsed := func(id string) bool {
		_, ok := h.used.Load(id)
		return ok
	}
	h.store = newImageStore(imageStoreConfig{Hostname: name, InUse: isUsed, Publish: func(events.Message) {}})
	h.store.times = imageTimes{}
	mux := http.NewServeMux()
	h.store.routes(mux)
	mux.HandleFunc("GET /info", func(w http.ResponseWriter, _ *http.Request) {
		writeJSON(w, http.StatusOK, system.Info{OSType: "linux", Architecture: runtime.GOARCH})
	})
	mux.HandleFunc("GET /containers/json", func(w http.ResponseWriter, _ *http.Request) { writeJSON(w, http.StatusOK, []container.Summary{}) })
	versioned := http.NewServeMux()
	versioned.Handle("/v1.51/", http.StripPrefix("/v1.51", mux))
	versioned.HandleFunc("/_ping", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Api-Version", "1.51")
		w.Header().Set("Builder-Version", "1")
	})
	server := httptest.NewServer(versioned)
	t.Cleanup(server.Close)

	address := "tcp://" + server.Listener.Addr().String()
	t.Setenv(client.EnvOverrideHost, address)
	var err error
	h.client, err = client.NewClientWithOpts(client.WithHost(address))
	h.must(err)
	h.executor = docker.New(docker.Config{Host: address, FilesDir: t.TempDir()})
	t.Cleanup(func() { _ = h.executor.Close() })
	return h
}

func (h *imageHost) must(err error) {
	h.t.Helper()
	if err != nil {
		h.t.Fatal(err)
	}
}

func (h *imageHost) wantError(err error, text string) {
	h.t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		h.t.Errorf("got error %v, want one with %q", err, text)
	}
}

func (h *imageHost) image(ref string) Image {
	h.t.Helper()
	img, ok := h.store.find(ref)
	if !ok {
		h.t.Fatalf("the engine does not have image %s", ref)
	}
	return img
}

// pull gets an image as for a task of a new revision.
func (h *imageHost) pull(ref, login string) error {
	revision := &api.Revision{}
	revision.ID = api.NewID()
	revision.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Image: ref}
	return h.executor.Tasks.Pull(h.t.Context(), &api.Assignment{Revision: revision, RegistryAuth: secret.New(login)}, func(string) {})
}

func newImageRegistry(t *testing.T) *outside.Registry {
	r, err := outside.NewRegistry("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = r.Close() })
	return r
}

func TestImagePull(t *testing.T) {
	h, r := newImageHost(t, "h1"), newImageRegistry(t)
	name := r.Host() + "/team/db:1"
	digest := r.Push("team/db:1", outside.ImageSpec{App: "kind=db", Volumes: []string{"/data"}, Ports: []int{80}, Healthcheck: true, Index: true})

	task := &swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{Image: name}}
	if warnings := deploy.PinImage(t.Context(), h.client, nil, task, ""); warnings != nil || task.ContainerSpec.Image != name+"@"+digest {
		t.Fatalf("the image was pinned as %s, with warnings %q", task.ContainerSpec.Image, warnings)
	}
	h.must(h.pull(name+"@"+digest, ""))
	first := h.image(name + "@" + digest)
	if first.Labels["sim.app"] != "kind=db" || first.Healthcheck == nil || len(first.Tags) != 0 {
		t.Errorf("a pull by digest gave labels %v, health check %v and tags %v", first.Labels, first.Healthcheck, first.Tags)
	}

	h.must(h.pull(name, ""))
	found, err := h.executor.Images.Image(t.Context(), name, nil)
	h.must(err)
	if found.ID != first.ID || !found.Registry || !slices.Equal(found.Volumes, []string{"/data"}) || !slices.Equal(found.Ports, []uint16{80}) {
		t.Errorf("the executor sees %+v", found)
	}

	r.Push("team/db:1", outside.ImageSpec{})
	h.must(h.pull(name, ""))
	if h.image(name).ID == first.ID || len(h.image(first.ID).Tags) != 0 {
		t.Error("the tag has not moved to the new image")
	}
}

func TestImagePullFails(t *testing.T) {
	h, r := newImageHost(t, "h1"), newImageRegistry(t)
	h.wantError(h.pull(r.Host()+"/missing", ""), "its registry does not have it")
	h.wantError(h.pull("nginx", ""), "no such host")

	r.Push("private", outside.ImageSpec{})
	r.RequireLogin("private", "ada", "right")
	for _, password := range []string{"wrong", "right"} {
		config := registry.AuthConfig{Username: "ada", Password: password, ServerAddress: r.Host()}
		login, err := registry.EncodeAuthConfig(config)
		h.must(err)
		_, loginErr := h.client.RegistryLogin(t.Context(), config)
		for _, err := range []error{loginErr, h.pull(r.Host()+"/private", login)} {
			if errdefs.IsUnauthorized(err) != (password == "wrong") || password == "right" && err != nil {
				t.Errorf("got %v with the %s password", err, password)
			}
		}
	}

	r.Push("web", outside.ImageSpec{})
	r.SetDown(true)
	h.wantError(h.pull(r.Host()+"/web", ""), "503 Service Unavailable")
}

func TestImageTransferBetweenNodes(t *testing.T) {
	from, to, r := newImageHost(t, "h1"), newImageHost(t, "h2"), newImageRegistry(t)
	source := images.NewSource(images.SourceConfig{
		Engine: from.executor.Images,
		Dir:    t.TempDir(),
		Caller: func(*http.Request) (string, error) { return "h2", nil },
		Permit: func(context.Context, images.Permission) error { return nil },
		Log:    zap.NewNop(),
	})
	var requested []int // This is the number of blobs in each request.
	server := httptest.NewServer(images.SendCall.Handle(source.Send).Handler)
	defer server.Close()
	fetcher := images.New(images.Config{
		Engine: to.executor.Images,
		Find: func(_ context.Context, w images.Wanted) ([]api.ImageSource, error) {
			return []api.ImageSource{{NodeID: "h1", Name: "h1", IDs: w.IDs}}, nil
		},
		Describe: func(ctx context.Context, _ api.ImageSource, r images.Request) (api.ImageInfo, error) {
			return from.executor.Images.ImageInfo(ctx, r.ID)
		},
		Open: func(_ context.Context, _ api.ImageSource, r images.Request) (io.ReadCloser, error) {
			requested = append(requested, len(r.Want))
			body, _ := json.Marshal(r)
			response, err := http.Post(server.URL, "application/json", bytes.NewReader(body))
			if err != nil {
				return nil, err
			}
			return response.Body, nil
		},
		Log: zap.NewNop(),
	})

	for _, name := range []string{"web:1", "web:2"} {
		r.Push(name, outside.ImageSpec{App: "kind=web"})
		from.must(from.pull(r.Host()+"/"+name, ""))
		sent := from.image(r.Host() + "/" + name)
		to.must(fetcher.Fetch(t.Context(), images.Wanted{Name: name, IDs: []string{sent.ID}}, func(string) {}))
		if got := to.image(name); got.ID != sent.ID || got.size() != sent.size() || len(got.Digests) != 0 {
			t.Errorf("sent image %s with %d bytes, but got %s with %d bytes and digests %v", sent.ID, sent.size(), got.ID, got.size(), got.Digests)
		}
	}
	if !slices.Equal(requested, []int{3, 2}) {
		t.Errorf("requested %v blobs, want 3 and then 2, because the images share a layer", requested)
	}
}

func TestImageLoadRefusesIncompleteArchives(t *testing.T) {
	h := newImageHost(t, "h1")
	img := Image{layers: []layer{newLayer([]byte("layer"))}}.withConfig()
	manifest := []byte(`[{"Config":"config","Layers":["layer"]}]`)
	for want, files := range map[string]map[string][]byte{
		"no such file":   {"manifest.json": manifest, "config": img.config},
		"invalid diffID": {"manifest.json": manifest, "config": img.config, "layer": []byte("other")},
		"manifest.json":  {"config": img.config, "layer": []byte("layer")},
	} {
		var archive bytes.Buffer
		h.must(writeImageFiles(&archive, files))
		h.wantError(h.executor.Images.LoadImage(t.Context(), img.ID, "web", &archive), want)
	}
	if list := h.store.list(); len(list) != 0 {
		t.Errorf("the engine has %d images", len(list))
	}
}

func TestImageRemoval(t *testing.T) {
	h, r := newImageHost(t, "h1"), newImageRegistry(t)
	r.Push("web:1", outside.ImageSpec{})
	h.must(h.pull(r.Host()+"/web:1", ""))
	h.must(h.client.ImageTag(t.Context(), r.Host()+"/web:1", "mine:1"))
	id := h.image("mine:1").ID
	_, err := h.client.ImageRemove(t.Context(), id, image.RemoveOptions{})
	h.wantError(err, "referenced in multiple repositories")

	collect := func() error {
		list, err := h.executor.Images.Images(t.Context())
		h.must(err)
		return h.executor.Images.RemoveImage(t.Context(), list[0].LocalImage)
	}
	h.used.Store(id, true)
	h.wantError(collect(), "a container is using")
	if names := h.image(id).names(); !slices.Equal(names, []string{"mine:1"}) {
		t.Errorf("the image in use has the names %v, want only the last one", names)
	}
	h.wantError(collect(), "being used by a container")
	h.used.Delete(id)
	h.must(collect())
	if _, ok := h.store.find(id); ok {
		t.Error("the unused image was not removed")
	}
}

func TestImagePrune(t *testing.T) {
	h := newImageHost(t, "h1")
	h.store.add(Image{ID: "sha256:aa"})
	h.store.add(Image{ID: "sha256:bb", Tags: []string{"web:1"}})
	h.store.add(Image{ID: "sha256:cc"})
	h.used.Store("sha256:cc", true)
	for _, step := range []struct {
		dangling string
		left     []string
	}{
		{"true", []string{"sha256:bb", "sha256:cc"}},
		{"false", []string{"sha256:cc"}},
	} {
		_, err := h.client.ImagesPrune(t.Context(), filters.NewArgs(filters.Arg("dangling", step.dangling)))
		h.must(err)
		var left []string
		for _, img := range h.store.list() {
			left = append(left, img.ID)
		}
		if !slices.Equal(left, step.left) {
			t.Errorf("dangling=%s left %v, want %v", step.dangling, left, step.left)
		}
	}
}
