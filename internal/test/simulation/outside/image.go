package outside

import (
	"archive/tar"
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"runtime"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/types"
)

// ImageSpec describes an image for the simulated engine.
type ImageSpec struct {
	App         string // App is the label sim.app, which says what the image's containers do, such as "kind=db,ready=3s".
	Labels      map[string]string
	Volumes     []string // Volumes are the paths of VOLUME instructions.
	Ports       []int    // Ports are the TCP ports of EXPOSE instructions.
	Healthcheck bool     // Healthcheck adds a health check that runs every two seconds.
	// Index makes the tag refer to an image index, as for most public images. The index has only this machine's platform.
	Index bool
}

// file is a blob or a manifest. Its JSON form is its OCI descriptor.
type file struct {
	MediaType string       `json:"mediaType"`
	Digest    string       `json:"digest"`
	Size      int          `json:"size"`
	Platform  *v1.Platform `json:"platform,omitempty"`
	data      []byte
}

func newFile(mediaType types.MediaType, data []byte) file {
	return file{MediaType: string(mediaType), Digest: fmt.Sprintf("sha256:%x", sha256.Sum256(data)), Size: len(data), data: data}
}

func jsonFile(mediaType types.MediaType, fields map[string]any) file {
	data, _ := json.Marshal(fields) // The callers pass no value that can fail to encode.
	return newFile(mediaType, data)
}

// layerFile returns a layer with one file. It is not compressed, which saves processor time.
func layerFile(name, content string) file {
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	// Writing a valid header and its content to memory cannot fail.
	_ = w.WriteHeader(&tar.Header{Name: name, Mode: 0o644, Size: int64(len(content))})
	_, _ = w.Write([]byte(content))
	_ = w.Close()
	return newFile(types.OCIUncompressedLayer, archive.Bytes())
}

// files returns the parts of an image. The last manifest is the one to tag. All images share their lowest layer, so that
// transfers between nodes can leave a layer out.
func (spec ImageSpec) files(content string) (blobs, manifests []file) {
	base := layerFile("base", "the base of all images")
	top := layerFile("app", content)
	config := jsonFile(types.OCIConfigJSON, map[string]any{
		"architecture": runtime.GOARCH,
		"os":           "linux",
		"created":      time.Now().UTC(),
		"config":       spec.config(),
		"rootfs":       map[string]any{"type": "layers", "diff_ids": []string{base.Digest, top.Digest}},
	})
	manifest := jsonFile(types.OCIManifestSchema1, map[string]any{
		"schemaVersion": 2,
		"mediaType":     types.OCIManifestSchema1,
		"config":        config,
		"layers":        []file{base, top},
	})
	blobs = []file{base, top, config}
	if !spec.Index {
		return blobs, []file{manifest}
	}
	manifest.Platform = &v1.Platform{OS: "linux", Architecture: runtime.GOARCH}
	index := jsonFile(types.OCIImageIndex, map[string]any{"schemaVersion": 2, "mediaType": types.OCIImageIndex, "manifests": []file{manifest}})
	return blobs, []file{manifest, index}
}

func (spec ImageSpec) config() v1.Config {
	config := v1.Config{
		Cmd:          []string{"/app"},
		Labels:       map[string]string{},
		Volumes:      map[string]struct{}{},
		ExposedPorts: map[string]struct{}{},
	}
	maps.Copy(config.Labels, spec.Labels)
	if spec.App != "" {
		config.Labels["sim.app"] = spec.App
	}
	for _, path := range spec.Volumes {
		config.Volumes[path] = struct{}{}
	}
	for _, port := range spec.Ports {
		config.ExposedPorts[fmt.Sprintf("%d/tcp", port)] = struct{}{}
	}
	if spec.Healthcheck {
		config.Healthcheck = &v1.HealthConfig{
			Test:        []string{"CMD", "/app", "health"},
			Interval:    2 * time.Second,
			Timeout:     time.Second,
			StartPeriod: 10 * time.Second,
			Retries:     3,
		}
	}
	return config
}
