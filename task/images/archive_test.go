package images

import (
	"archive/tar"
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// TestManifestArchive checks that an engine with the containerd image store gets an OCI layout in which the
// image keeps its ID.
func TestManifestArchive(t *testing.T) {
	manifest, layer := `{"schemaVersion":2,"layers":[]}`, "layer"
	id := digestOf([]byte(manifest))
	blobs := []blob{{digestOf([]byte(layer)), int64(len(layer))}, {id, int64(len(manifest))}}
	var out bytes.Buffer
	if err := (archive{info: api.ImageInfo{ID: id, Manifest: true}, name: "app:latest"}).write(&out, blobs, strings.NewReader(layer+manifest)); err != nil {
		t.Fatal(err)
	}
	files := map[string]string{}
	for r := tar.NewReader(&out); ; {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			t.Fatal(err)
		}
		data, _ := io.ReadAll(r)
		files[h.Name] = string(data)
	}
	var index struct {
		Manifests []struct {
			MediaType, Digest string
			Size              int
			Annotations       map[string]string
		}
	}
	if err := json.Unmarshal([]byte(files["index.json"]), &index); err != nil || len(index.Manifests) != 1 {
		t.Fatalf("%v: %v", err, files)
	}
	m := index.Manifests[0]
	if m.Digest != id || m.Size != len(manifest) || m.MediaType != "application/vnd.oci.image.manifest.v1+json" ||
		m.Annotations["io.containerd.image.name"] != "docker.io/library/app:latest" {
		t.Errorf("%+v", m)
	}
	for _, name := range []string{"oci-layout", fileOf(id), fileOf(blobs[0].Digest)} {
		if files[name] == "" {
			t.Errorf("%s is missing", name)
		}
	}
}

// TestDamagedArchive checks that an archive whose content does not match its digests is never completed.
func TestDamagedArchive(t *testing.T) {
	for _, b := range [][]blob{{{digestOf([]byte("one")), 3}}, {{digestOf([]byte("two")), 9}}} {
		var out bytes.Buffer
		err := archive{info: api.ImageInfo{ID: b[0].Digest}}.write(&out, b, strings.NewReader("two"))
		var corrupt errCorrupt
		if !errors.As(err, &corrupt) && !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
			t.Errorf("%v", err)
		}
		if bytes.Contains(out.Bytes(), []byte("manifest.json")) {
			t.Error("the archive is complete")
		}
	}
	if !slices.Equal(unique([]string{"a", "b", "a"}), []string{"a", "b"}) {
		t.Error("a layer is requested twice")
	}
}
