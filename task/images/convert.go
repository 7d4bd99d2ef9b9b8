package images

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// The classic image store identifies an image by the digest of its config, and containerd's store by the digest of its
// manifest or index. The cluster uses the ID of the engine that had the image first. This file plans how an engine loads
// an image that cannot keep this ID.

// Conversion links the ID by which the cluster knows an image to a local image that has another ID.
type Conversion struct {
	ID   string
	Name string // the image name for which the image was received
	// Manifests are the indexes and the manifest that lead from ID to the image's config. The engine does not keep them,
	// but other nodes need them to verify the image. There are none if ID is the digest of the config.
	Manifests []string `json:",omitempty"`
}

const (
	indexType    = "application/vnd.oci.image.index.v1+json"
	manifestType = "application/vnd.oci.image.manifest.v1+json"
	configType   = "application/vnd.oci.image.config.v1+json"
	layerType    = "application/vnd.oci.image.layer.v1.tar"

	// maxManifests limits how deeply indexes may be nested.
	maxManifests = 4
)

// ociManifest is an OCI image manifest or index.
type ociManifest struct {
	SchemaVersion int          `json:"schemaVersion"`
	MediaType     string       `json:"mediaType"`
	Config        descriptor   `json:"config"`
	Layers        []descriptor `json:"layers"`
	Manifests     []descriptor `json:"manifests,omitempty"`
}

type descriptor struct {
	MediaType string                                      `json:"mediaType"`
	Digest    string                                      `json:"digest"`
	Size      int64                                       `json:"size"`
	Platform  *struct{ OS, Architecture, Variant string } `json:"platform,omitempty"`
}

// layout lists the parts of an image for one platform. Each digest follows from the image's ID by hashes.
type layout struct {
	manifests []string // see Conversion.Manifests
	config    string
	diffIDs   []string // digests of the uncompressed layers
	layers    []string // digests of the layers as the source sends them, which may be compressed
}

// readLayout follows an image's ID to its layers. read must return verified content.
func readLayout(info api.ImageInfo, read func(digest string) ([]byte, error)) (*layout, error) {
	l := &layout{config: info.ID}
	if info.Manifest {
		if err := l.readManifests(info, read); err != nil {
			return nil, err
		}
	}
	config, err := read(l.config)
	if err != nil {
		return nil, err
	}
	if l.diffIDs, err = diffIDsOf(config); err != nil {
		return nil, err
	}
	if !info.Manifest || info.Converted {
		l.layers = l.diffIDs
	}
	if len(l.layers) != len(l.diffIDs) {
		return nil, fmt.Errorf("the image's manifest has %d layers, but its config has %d", len(l.layers), len(l.diffIDs))
	}
	return l, nil
}

func (l *layout) readManifests(info api.ImageInfo, read func(digest string) ([]byte, error)) error {
	digest := info.ID
	for range maxManifests {
		data, err := read(digest)
		if err != nil {
			return err
		}
		var m ociManifest
		if err := json.Unmarshal(data, &m); err != nil {
			return fmt.Errorf("unreadable manifest of the image: %w", err)
		}
		l.manifests = append(l.manifests, string(data))
		isIndex, isManifest := len(m.Manifests) > 0, m.Config.Digest != ""
		if isIndex == isManifest {
			return fmt.Errorf("%s must be either a manifest or an index", digest)
		}
		if isManifest {
			l.config = m.Config.Digest
			for _, layer := range m.Layers {
				l.layers = append(l.layers, layer.Digest)
			}
			return nil
		}
		if digest = m.entryFor(info.Platform); digest == "" {
			return fmt.Errorf("the image's index has no manifest for %s", info.Platform)
		}
	}
	return errors.New("the image's indexes are nested too deeply")
}

// entryFor returns the digest that an index lists for a platform, or "". An index may leave out the platform, and it may
// name a variant where the image's config has none.
func (m ociManifest) entryFor(platform string) string {
	want := strings.Split(platform+"//", "/")
	sameArch := func(d descriptor) bool {
		return d.Platform != nil && d.Platform.OS == want[0] && d.Platform.Architecture == want[1]
	}
	sameVariant := func(d descriptor) bool { return sameArch(d) && d.Platform.Variant == want[2] }
	anyPlatform := func(d descriptor) bool { return d.Platform == nil }
	for _, matches := range []func(descriptor) bool{sameVariant, sameArch, anyPlatform} {
		if i := slices.IndexFunc(m.Manifests, matches); i >= 0 {
			return m.Manifests[i].Digest
		}
	}
	return ""
}

// archive returns the archive in which an engine gets the blobs. containerd's store needs a manifest, which lists the
// layers uncompressed. The engine then exports the same blobs as the classic store does.
func (l *layout) archive(blobs []blob, forContainerd bool) (archive, error) {
	if !forContainerd {
		return archive{info: api.ImageInfo{ID: l.config}, layers: l.layers}, nil
	}
	sizes := map[string]int64{}
	for _, b := range blobs {
		sizes[b.Digest] = b.Size
	}
	m := ociManifest{SchemaVersion: 2, MediaType: manifestType, Layers: []descriptor{}}
	m.Config = descriptor{MediaType: configType, Digest: l.config, Size: sizes[l.config]}
	for _, digest := range l.layers {
		m.Layers = append(m.Layers, descriptor{MediaType: layerType, Digest: digest, Size: sizes[digest]})
	}
	data, err := json.Marshal(m)
	return archive{info: api.ImageInfo{ID: digestOf(data), Manifest: true}, manifest: data}, err
}

// diffIDsOf returns the digests of the uncompressed layers that an image's config lists.
func diffIDsOf(config []byte) ([]string, error) {
	var image struct {
		RootFS *struct {
			Layers []string `json:"diff_ids"`
		} `json:"rootfs"`
	}
	if err := json.Unmarshal(config, &image); err != nil {
		return nil, fmt.Errorf("unreadable config of the image: %w", err)
	}
	if image.RootFS == nil {
		return nil, errors.New("the config of the image has no rootfs")
	}
	return image.RootFS.Layers, nil
}
