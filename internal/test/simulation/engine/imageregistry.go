package engine

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"net/url"
	"runtime"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/distribution/reference"
	"github.com/docker/docker/api/types/registry"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/types"
)

// registryTimeout is how long Docker waits for a registry's response.
const registryTimeout = 15 * time.Second

// registryClient reads from a registry with plain HTTP and basic authentication.
type registryClient struct {
	transport http.RoundTripper
	host      string
	login     registry.AuthConfig
}

// registryImage is what a registry says about an image, without the layers.
type registryImage struct {
	descriptor v1.Descriptor // The descriptor is that of the manifest or index that the image's name refers to.
	layers     []v1.Descriptor
	image      Image
}

// loginOf returns the login that a request has for a registry. Like Docker, it treats an invalid login as none.
func loginOf(r *http.Request) registry.AuthConfig {
	login, _ := registry.DecodeAuthConfig(r.Header.Get(registry.AuthHeader))
	return *login
}

func (s *imageStore) registryAt(host string, login registry.AuthConfig) registryClient {
	return registryClient{transport: s.transport, host: host, login: login}
}

// get returns the content at a path below /v2/, and its media type.
func (c registryClient) get(ctx context.Context, path string) ([]byte, types.MediaType, error) {
	// A simulation has no DNS and no internet, and must not try to reach them.
	if at, err := netip.ParseAddrPort(c.host); err != nil || !at.Addr().IsLoopback() && !at.Addr().IsPrivate() {
		return nil, "", &url.Error{Op: "Get", URL: "https://" + c.host + "/v2/", Err: fmt.Errorf("dial tcp: lookup %s: no such host", c.host)}
	}
	ctx, cancel := context.WithTimeout(ctx, registryTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+c.host+"/v2/"+path, nil)
	if err != nil {
		return nil, "", err
	}
	if c.login.Username != "" {
		request.SetBasicAuth(c.login.Username, c.login.Password)
	}
	response, err := (&http.Client{Transport: c.transport}).Do(request)
	if err != nil {
		return nil, "", err
	}
	defer response.Body.Close()
	data, err := io.ReadAll(response.Body)
	switch status := response.StatusCode; {
	case status == http.StatusOK:
		return data, types.MediaType(response.Header.Get("Content-Type")), err
	case status == http.StatusNotFound:
		return nil, "", errdefs.ErrNotFound.WithMessage("manifest unknown: manifest unknown")
	case status == http.StatusUnauthorized && c.login.Username == "":
		return nil, "", &url.Error{Op: "Head", URL: request.URL.String(), Err: errors.New("no basic auth credentials")}
	case status == http.StatusUnauthorized:
		return nil, "", errdefs.ErrUnauthenticated.WithMessage("unauthorized: authentication required")
	}
	return nil, "", errors.New("received unexpected HTTP status: " + response.Status)
}

// blob returns a config or a layer.
func (c registryClient) blob(ctx context.Context, name reference.Named, digest v1.Hash) ([]byte, error) {
	data, _, err := c.get(ctx, reference.Path(name)+"/blobs/"+digest.String())
	return data, err
}

// resolve looks up a name that has a tag or a digest. From an index, it takes the image for the engine's platform.
func (c registryClient) resolve(ctx context.Context, name reference.Named) (found registryImage, err error) {
	manifests := reference.Path(name) + "/manifests/"
	data, mediaType, err := c.get(ctx, manifests+tagOrDigest(name))
	if err != nil {
		return found, err
	}
	digest := v1.Hash{Algorithm: "sha256", Hex: strings.TrimPrefix(contentDigest(data), "sha256:")}
	found.descriptor = v1.Descriptor{MediaType: mediaType, Digest: digest, Size: int64(len(data))}
	if mediaType.IsIndex() {
		if digest, err = manifestForEngine(data); err != nil {
			return found, err
		}
		if data, _, err = c.get(ctx, manifests+digest.String()); err != nil {
			return found, err
		}
	}
	var manifest v1.Manifest
	if err := json.Unmarshal(data, &manifest); err != nil {
		return found, fmt.Errorf("invalid manifest: %w", err)
	}
	if !manifest.Config.MediaType.IsConfig() {
		return found, fmt.Errorf("unsupported media type %s", manifest.Config.MediaType)
	}
	config, err := c.blob(ctx, name, manifest.Config.Digest)
	if err != nil {
		return found, err
	}
	found.layers = manifest.Layers
	found.image, err = parseImage(config)
	if err == nil && len(found.layers) != len(found.image.layers) {
		err = errors.New("layers from manifest don't match image configuration")
	}
	return found, err
}

func manifestForEngine(data []byte) (v1.Hash, error) {
	var index v1.IndexManifest
	if err := json.Unmarshal(data, &index); err != nil {
		return v1.Hash{}, fmt.Errorf("invalid image index: %w", err)
	}
	for _, m := range index.Manifests {
		if m.Platform != nil && m.Platform.OS == "linux" && m.Platform.Architecture == runtime.GOARCH {
			return m.Digest, nil
		}
	}
	return v1.Hash{}, fmt.Errorf("no matching manifest for linux/%s in the manifest list entries", runtime.GOARCH)
}

// tagOrDigest returns what selects an image in its repository. A digest takes precedence over a tag.
func tagOrDigest(name reference.Named) string {
	switch name := name.(type) {
	case reference.Digested:
		return name.Digest().String()
	case reference.Tagged:
		return name.Tag()
	}
	return "latest"
}
