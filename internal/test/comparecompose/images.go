package comparecompose

import (
	"archive/tar"
	"bytes"
	"context"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"github.com/shoal-cluster/shoal/internal/test/comparecompose/probe"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// The images of the probe. Those of the repository "store" declare /cache as a VOLUME.
const (
	appV1   = "app:1"
	appV2   = "app:2"
	storeV1 = "store:1"
	storeV2 = "store:2"
)

// imageRegistry is a registry in this process, at the address at which the testbed's engines expect one.
type imageRegistry struct {
	address   string
	transport http.RoundTripper
	images    map[string]v1.Image
}

// startRegistry starts a registry on a host, with images whose probes connect to the given collector.
func startRegistry(t *testing.T, on *testbed.Host, collectorAddress string) *imageRegistry {
	t.Helper()
	r := &imageRegistry{address: on.IP.String() + ":5000", transport: on.HTTP().Transport, images: map[string]v1.Image{}}
	listener, err := on.Listen("tcp", r.address)
	must(t, err)
	server := &http.Server{Handler: registry.New(registry.Logger(log.New(io.Discard, "", 0)))}
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(func() { _ = server.Close() })

	program, err := layerOf(
		entry{path: "probe", mode: 0o755, content: buildProbe(t)},
		entry{path: probe.CollectorFile[1:], mode: 0o644, content: collectorAddress},
		entry{path: probe.Scratch[1:] + "/", mode: 0o777},
		entry{path: "data/", mode: 0o777},
	)
	must(t, err)
	for _, image := range []string{appV1, appV2, storeV1, storeV2} {
		r.images[image], err = probeImage(program, image)
		must(t, err)
		must(t, r.push(t.Context(), image, image))
	}
	return r
}

// push makes a tag name one of the probe's images.
func (r *imageRegistry) push(ctx context.Context, tag, image string) error {
	reference, err := name.ParseReference(r.address+"/"+tag, name.Insecure)
	if err != nil {
		return err
	}
	return remote.Write(reference, r.images[image], remote.WithContext(ctx), remote.WithTransport(r.transport))
}

func buildProbe(t *testing.T) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "probe")
	build := exec.CommandContext(t.Context(), "go", "build", "-buildvcs=false", "-trimpath", "-ldflags=-s -w", "-o", path,
		"github.com/shoal-cluster/shoal/internal/test/comparecompose/cmd/probe")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if output, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build the probe: %v\n%s", err, output)
	}
	binary, err := os.ReadFile(path)
	must(t, err)
	return string(binary)
}

// probeImage returns an image that has its name in /version, and in /cache/seed to show where a volume there comes from.
func probeImage(program v1.Layer, imageName string) (v1.Image, error) {
	version, err := layerOf(
		entry{path: "version", mode: 0o644, content: imageName},
		entry{path: "cache/", mode: 0o777},
		entry{path: "cache/seed", mode: 0o644, content: imageName},
	)
	if err != nil {
		return nil, err
	}
	config := v1.Config{Entrypoint: []string{"/probe"}, Cmd: []string{"serve"}, Env: []string{"APP_IMAGE=" + imageName, "GOMAXPROCS=1"}}
	if imageName == storeV1 || imageName == storeV2 {
		config.Volumes = map[string]struct{}{"/cache": {}}
	}
	file := &v1.ConfigFile{OS: "linux", Architecture: runtime.GOARCH, Config: config, RootFS: v1.RootFS{Type: "layers"}}
	image, err := mutate.ConfigFile(empty.Image, file)
	if err != nil {
		return nil, err
	}
	return mutate.AppendLayers(image, program, version)
}

// entry is a file of a layer, or a directory if its path ends with a slash.
type entry struct {
	path    string
	mode    int64
	content string
}

func layerOf(entries ...entry) (v1.Layer, error) {
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	for _, e := range entries {
		if err := w.WriteHeader(&tar.Header{Name: e.path, Mode: e.mode, Size: int64(len(e.content))}); err != nil {
			return nil, fmt.Errorf("pack %s: %w", e.path, err)
		}
		if _, err := io.WriteString(w, e.content); err != nil {
			return nil, fmt.Errorf("pack %s: %w", e.path, err)
		}
	}
	if err := w.Close(); err != nil {
		return nil, err
	}
	open := func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(archive.Bytes())), nil }
	return tarball.LayerFromOpener(open, tarball.WithCompressedCaching)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
