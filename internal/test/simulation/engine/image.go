package engine

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"runtime"
	"slices"
	"time"

	"github.com/docker/docker/api/types/container"
)

// Image is a snapshot of an image in the engine. Its maps and slices are shared, and must not be changed.
type Image struct {
	ID      string   // ID is the digest of the image's config, as in Docker's classic image store.
	Tags    []string // Tags are in the short form, such as "nginx:1".
	Digests []string // Digests are in the short form, such as "nginx@sha256:...". Only a pull adds them.

	Labels       map[string]string
	Env          []string
	Entrypoint   []string
	Cmd          []string
	Volumes      []string // Volumes are the paths of the VOLUME instructions.
	ExposedPorts []string // ExposedPorts include the protocol, such as "80/tcp".
	Healthcheck  *container.HealthConfig

	Created time.Time
	Tagged  time.Time // Tagged is when a build or a user last gave the image a tag. A pull or a load does not set it.

	architecture string
	config       []byte
	layers       []layer
	history      []imageStep
}

// layer is an uncompressed tar archive and its digest, which Docker calls the diff ID.
type layer struct {
	digest string
	data   []byte
}

func newLayer(data []byte) layer { return layer{digest: contentDigest(data), data: data} }

func contentDigest(data []byte) string {
	sum := sha256.Sum256(data)
	return "sha256:" + hex.EncodeToString(sum[:])
}

// imageConfig is the part of an OCI image configuration that the engine understands.
type imageConfig struct {
	Architecture string        `json:"architecture"`
	OS           string        `json:"os"`
	Created      time.Time     `json:"created"`
	Config       imageDefaults `json:"config"`
	History      []imageStep   `json:"history,omitempty"`
	RootFS       struct {
		Type    string   `json:"type"`
		DiffIDs []string `json:"diff_ids"`
	} `json:"rootfs"`
}

// imageDefaults are the settings that containers inherit from their image.
type imageDefaults struct {
	Labels       map[string]string       `json:",omitempty"`
	Env          []string                `json:",omitempty"`
	Entrypoint   []string                `json:",omitempty"`
	Cmd          []string                `json:",omitempty"`
	Volumes      map[string]struct{}     `json:",omitempty"`
	ExposedPorts map[string]struct{}     `json:",omitempty"`
	Healthcheck  *container.HealthConfig `json:",omitempty"`
}

// imageStep is an entry of an image's history.
type imageStep struct {
	CreatedBy  string `json:"created_by,omitempty"`
	EmptyLayer bool   `json:"empty_layer,omitempty"`
}

// parseImage returns the image that a config describes. The image's layers have digests, but no data yet.
func parseImage(config []byte) (Image, error) {
	var c imageConfig
	if err := json.Unmarshal(config, &c); err != nil {
		return Image{}, fmt.Errorf("invalid image config: %w", err)
	}
	img := Image{
		ID:           contentDigest(config),
		Labels:       c.Config.Labels,
		Env:          c.Config.Env,
		Entrypoint:   c.Config.Entrypoint,
		Cmd:          c.Config.Cmd,
		Volumes:      slices.Sorted(maps.Keys(c.Config.Volumes)),
		ExposedPorts: slices.Sorted(maps.Keys(c.Config.ExposedPorts)),
		Healthcheck:  c.Config.Healthcheck,
		Created:      c.Created,
		architecture: c.Architecture,
		config:       config,
		history:      c.History,
	}
	for _, digest := range c.RootFS.DiffIDs {
		img.layers = append(img.layers, layer{digest: digest})
	}
	return img, nil
}

// withConfig returns the image with a config that describes its fields. An image without an ID gets the config's digest.
func (img Image) withConfig() Image {
	if img.architecture == "" {
		img.architecture = runtime.GOARCH
	}
	c := imageConfig{Architecture: img.architecture, OS: "linux", Created: img.Created.UTC(), Config: img.defaults(), History: img.history}
	c.RootFS.Type = "layers"
	c.RootFS.DiffIDs = img.layerDigests()
	img.config, _ = json.Marshal(c) // The type has no field that can fail to encode.
	if img.ID == "" {
		img.ID = contentDigest(img.config)
	}
	return img
}

func (img Image) defaults() imageDefaults {
	asSet := func(keys []string) map[string]struct{} {
		set := map[string]struct{}{}
		for _, key := range keys {
			set[key] = struct{}{}
		}
		return set
	}
	return imageDefaults{
		Labels:       img.Labels,
		Env:          img.Env,
		Entrypoint:   img.Entrypoint,
		Cmd:          img.Cmd,
		Volumes:      asSet(img.Volumes),
		ExposedPorts: asSet(img.ExposedPorts),
		Healthcheck:  img.Healthcheck,
	}
}

func (img Image) layerDigests() []string {
	digests := []string{}
	for _, l := range img.layers {
		digests = append(digests, l.digest)
	}
	return digests
}

func (img Image) size() (size int64) {
	for _, l := range img.layers {
		size += int64(len(l.data))
	}
	return size
}

// names returns the image's tags and digests.
func (img Image) names() []string { return slices.Concat(img.Tags, img.Digests) }
