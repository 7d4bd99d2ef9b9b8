package docker

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// engineDir writes an image with one layer in the engine's on-disk format, and returns the directory, the
// image's ID, and the layer's tar archive.
func engineDir(t *testing.T, files map[string]string) (dir layerFiles, id string, layer []byte) {
	t.Helper()
	dir = layerFiles(t.TempDir())
	diff := filepath.Join(string(dir), "overlay2", "cache", "diff")
	var whole, between bytes.Buffer
	var entries bytes.Buffer
	packed := gzip.NewWriter(&entries)
	out := json.NewEncoder(packed)
	flush := func() {
		_ = out.Encode(part{Type: partBetween, Payload: slices.Clone(between.Bytes())})
		between.Reset()
	}
	w := tar.NewWriter(io.MultiWriter(&whole, &between))
	for name, content := range files {
		if err := w.WriteHeader(&tar.Header{Typeflag: tar.TypeReg, Name: name, Size: int64(len(content)), Mode: 0o644}); err != nil {
			t.Fatal(err)
		}
		flush()
		_ = out.Encode(part{Type: partFile, Name: name, Size: int64(len(content)), Payload: []byte("checksum")})
		_, _ = io.WriteString(w, content)
		between.Reset()
		_ = w.Flush()
		write(t, filepath.Join(diff, name), content)
	}
	_ = w.Close()
	flush()
	_ = packed.Close()

	layer = whole.Bytes()
	config := fmt.Sprintf(`{"rootfs":{"diff_ids":[%q]}}`, digestOf(layer))
	id = digestOf([]byte(config))
	write(t, dir.metadata("imagedb", "content", "sha256", id[len("sha256:"):]), config)
	in := dir.metadata("layerdb", "sha256", digestOf(layer)[len("sha256:"):])
	write(t, filepath.Join(in, "cache-id"), "cache")
	write(t, filepath.Join(in, "tar-split.json.gz"), entries.String())
	return dir, id, layer
}

func write(t *testing.T, path, content string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(content), 0o644); err != nil {
		t.Fatal(err)
	}
}

// TestLayerFiles checks that a layer's tar archive, rebuilt from the engine's files, equals the original
// archive, starting from any offset.
func TestLayerFiles(t *testing.T) {
	dir, id, layer := engineDir(t, map[string]string{"bin/app": strings.Repeat("x", 2000), "etc/empty": "", "a": "b"})
	blobs, err := dir.blobs(id, []string{id, digestOf(layer)})
	if err != nil {
		t.Fatal(err)
	}
	if blobs[0].Digest != id || blobs[1].Digest != digestOf(layer) || blobs[1].Size != int64(len(layer)) {
		t.Fatalf("%+v", blobs)
	}
	for from := 0; from <= len(layer); from += 97 {
		var got bytes.Buffer
		if err := blobs[1].Write(&got, int64(from)); err != nil {
			t.Fatal(err)
		}
		if !bytes.Equal(got.Bytes(), layer[from:]) {
			t.Fatalf("another layer from byte %d on", from)
		}
	}
	if _, err := dir.blobs(id, []string{digestOf(nil)}); err == nil {
		t.Error("a layer of another image is given")
	}
}

// TestLinkOutOfLayer checks that a symbolic link in an image layer cannot be used to read a file on the host.
func TestLinkOutOfLayer(t *testing.T) {
	dir, id, layer := engineDir(t, map[string]string{"etc/secret": "mine"})
	outside := t.TempDir()
	write(t, filepath.Join(outside, "secret"), "host")
	etc := filepath.Join(string(dir), "overlay2", "cache", "diff", "etc")
	if err := os.RemoveAll(etc); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(outside, etc); err != nil {
		t.Fatal(err)
	}
	blobs, err := dir.blobs(id, []string{digestOf(layer)})
	if err != nil {
		t.Fatal(err)
	}
	var got bytes.Buffer
	if err := blobs[0].Write(&got, 0); err == nil || strings.Contains(got.String(), "host") {
		t.Errorf("%v, and %q", err, got.String())
	}
}
