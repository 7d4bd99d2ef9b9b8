package registry

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/remote/transport"
	"github.com/google/go-containerregistry/pkg/v1/static"
	"github.com/google/go-containerregistry/pkg/v1/types"

	"github.com/shoal-cluster/shoal/service/compose"
)

// These are the media types and annotations that "docker compose publish" uses.
const (
	projectType = "application/vnd.docker.compose.project"
	fileType    = "application/vnd.docker.compose.file+yaml"
	envFileType = "application/vnd.docker.compose.envfile"
	// OCI 1.0 has no artifactType field, so in OCI 1.0 the media type of the config identifies a Compose project.
	oldConfigType = "application/vnd.docker.compose.config.empty.v1+json"
	configType    = "application/vnd.oci.empty.v1+json"

	fileKey    = "com.docker.compose.file"
	envFileKey = "com.docker.compose.envfile"
	extendsKey = "com.docker.compose.extends"
)

// These limits apply to an artifact as a whole, in addition to the per-file limit compose.MaxLayer.
const (
	maxLayers = 200
	maxTotal  = 16 << 20
)

// manifest is an OCI manifest or index.
type manifest struct {
	SchemaVersion int             `json:"schemaVersion"`
	Type          types.MediaType `json:"mediaType"`
	ArtifactType  string          `json:"artifactType,omitempty"`
	Config        v1.Descriptor   `json:"config"`
	Layers        []v1.Descriptor `json:"layers"`
	Manifests     []v1.Descriptor `json:"manifests,omitempty"`
}

// RawManifest and MediaType implement the interface that remote.Pusher needs to upload a manifest.
func (m manifest) RawManifest() ([]byte, error)        { return json.Marshal(m) }
func (m manifest) MediaType() (types.MediaType, error) { return m.Type, nil }

// check returns an error if the number or size of the manifest's layers exceeds the limits.
func (m manifest) check() error {
	var total int64
	for _, layer := range m.Layers {
		if layer.Size < 0 || layer.Size > compose.MaxLayer {
			return fmt.Errorf("a file of the artifact has %d bytes; the limit is %d MiB", layer.Size, compose.MaxLayer>>20)
		}
		total += layer.Size
	}
	if len(m.Layers) > maxLayers || total > maxTotal {
		return fmt.Errorf("the artifact has %d files with %d bytes; the limits are %d files and %d MiB", len(m.Layers), total, maxLayers, maxTotal>>20)
	}
	return nil
}

// Pull fetches a stack from a registry and returns the stack and its digest. The registry library verifies
// all content that is fetched by digest.
func (c Client) Pull(ctx context.Context, r Reference) (a *compose.Artifact, digest string, err error) {
	a = &compose.Artifact{Name: Scheme + r.String()}
	err = c.withRemote(ctx, r, func(ctx context.Context, ref name.Reference, options []remote.Option) error {
		puller, err := remote.NewPuller(options...)
		if err != nil {
			return err
		}
		var m manifest
		if m, digest, err = projectManifest(ctx, puller, ref); err != nil {
			return err
		}
		for _, d := range m.Layers {
			layer, known := layerOf(d)
			if !known {
				continue // Skip layers of unknown types, as Docker Compose does.
			}
			if strings.ContainsAny(layer.Name, `/\`) || layer.Name == "" {
				return fmt.Errorf("the artifact has a file with the invalid name %q", layer.Name)
			}
			if layer.Data, err = blob(ctx, puller, ref.Context().Digest(d.Digest.String()), d.Size); err != nil {
				return fmt.Errorf("file %s: %w", layer.Name, err)
			}
			a.Layers = append(a.Layers, layer)
		}
		return nil
	})
	return a, digest, err
}

// projectManifest returns the manifest of a Compose project and the digest that the reference resolves to. If
// the reference points to an index, the project's manifest is looked up in the index.
func projectManifest(ctx context.Context, puller *remote.Puller, ref name.Reference) (m manifest, digest string, err error) {
	for range 2 {
		found, err := puller.Get(ctx, ref)
		if err != nil {
			return m, "", err
		}
		m, digest = manifest{}, cmp.Or(digest, found.Digest.String())
		if err := json.Unmarshal(found.Manifest, &m); err != nil {
			return m, "", fmt.Errorf("parse the artifact's manifest: %w", err)
		}
		i := slices.IndexFunc(m.Manifests, func(d v1.Descriptor) bool { return d.ArtifactType == projectType })
		if i < 0 {
			break
		}
		ref = ref.Context().Digest(m.Manifests[i].Digest.String())
	}
	if kind := cmp.Or(m.ArtifactType, string(m.Config.MediaType), string(m.Type)); kind != projectType && kind != oldConfigType {
		return m, "", fmt.Errorf(
			`the reference points to an image or another kind of artifact (%s), not a stack from "shoal stack publish" or "docker compose publish"`,
			kind,
		)
	}
	return m, digest, m.check()
}

func layerOf(d v1.Descriptor) (layer compose.Layer, known bool) {
	switch _, extended := d.Annotations[extendsKey]; {
	case d.MediaType == envFileType:
		return compose.Layer{Kind: compose.EnvFile, Name: d.Annotations[envFileKey]}, true
	case d.MediaType == fileType && extended:
		return compose.Layer{Kind: compose.ExtendedFile, Name: d.Annotations[fileKey]}, true
	}
	return compose.Layer{Kind: compose.StackFile, Name: cmp.Or(d.Annotations[fileKey], "compose.yaml")}, d.MediaType == fileType
}

func blob(ctx context.Context, puller *remote.Puller, at name.Digest, size int64) ([]byte, error) {
	layer, err := puller.Layer(ctx, at)
	if err != nil {
		return nil, err
	}
	body, err := layer.Compressed() // Compressed returns the blob exactly as the registry stores it.
	if err != nil {
		return nil, err
	}
	defer body.Close()
	// Read up to EOF, because the library verifies the digest only at the end of the blob.
	data, err := io.ReadAll(io.LimitReader(body, size+1))
	if err == nil && int64(len(data)) != size {
		err = fmt.Errorf("the file's size differs from the %d bytes that the manifest specifies", size)
	}
	return data, err
}

// Push uploads a stack to a registry and returns its digest, which depends only on the stack's files. version
// is the OCI version: "1.0", "1.1", or "" to use 1.1 if the registry accepts it and 1.0 otherwise.
func (c Client) Push(ctx context.Context, r Reference, a *compose.Artifact, version string) (digest string, err error) {
	m, blobs, err := manifestOf(a)
	if err != nil {
		return "", err
	}
	err = c.withRemote(ctx, r, func(ctx context.Context, ref name.Reference, options []remote.Option) error {
		pusher, err := remote.NewPusher(options...)
		if err != nil {
			return err
		}
		for _, b := range blobs {
			if err := pusher.Upload(ctx, ref.Context(), b); err != nil {
				return err
			}
		}
		if version != "1.0" {
			if err := pusher.Put(ctx, ref, m); version != "" || !refusesFormat(err) {
				return err
			}
		}
		m.ArtifactType, m.Config.MediaType = "", oldConfigType
		return pusher.Put(ctx, ref, m)
	})
	if err != nil {
		return "", err
	}
	sum, err := digestOf(m)
	return sum.String(), err
}

func digestOf(m manifest) (v1.Hash, error) {
	raw, err := m.RawManifest()
	if err != nil {
		return v1.Hash{}, err
	}
	return static.NewLayer(raw, m.Type).Digest()
}

// refusesFormat reports whether an error may mean that the registry does not support OCI 1.1.
func refusesFormat(err error) bool {
	refusal, ok := errors.AsType[*transport.Error](err)
	others := []int{http.StatusUnauthorized, http.StatusForbidden, http.StatusProxyAuthRequired, http.StatusTooManyRequests}
	return ok && refusal.StatusCode/100 == 4 && !slices.Contains(others, refusal.StatusCode)
}

// manifestOf returns the OCI 1.1 manifest of an artifact, and the blobs that the manifest refers to.
func manifestOf(a *compose.Artifact) (m manifest, blobs []v1.Layer, err error) {
	add := func(data []byte, kind types.MediaType, annotations map[string]string) v1.Descriptor {
		b := static.NewLayer(data, kind)
		sum, failed := b.Digest()
		blobs, err = append(blobs, b), errors.Join(err, failed)
		return v1.Descriptor{MediaType: kind, Digest: sum, Size: int64(len(data)), Annotations: annotations}
	}
	m = manifest{SchemaVersion: 2, Type: types.OCIManifestSchema1, ArtifactType: projectType, Config: add([]byte("{}"), configType, nil)}
	for _, layer := range a.Layers {
		kind, annotations := types.MediaType(fileType), map[string]string{fileKey: layer.Name}
		switch layer.Kind {
		case compose.EnvFile:
			kind, annotations = envFileType, map[string]string{envFileKey: layer.Name}
		case compose.ExtendedFile:
			annotations[extendsKey] = "true"
		}
		m.Layers = append(m.Layers, add(layer.Data, kind, annotations))
	}
	return m, blobs, errors.Join(err, m.check())
}
