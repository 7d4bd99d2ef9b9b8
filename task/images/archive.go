package images

import (
	"archive/tar"
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"strings"

	"github.com/distribution/reference"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// The archive that is passed to `docker load` contains only the blobs that the engine does not have yet. This
// works because an engine with the classic image store checks whether it has a layer before it opens the
// layer's file. An engine with containerd's image store gets the complete image.

// maxConfig limits the size of an image's config or manifest, because these are kept in memory.
const maxConfig = 8 << 20

// archive writes the blobs of an image as a tar archive for `docker load`.
type archive struct {
	info api.ImageInfo
	name string // the name to give the image, or "" for no name

	// These fields are set only for a conversion.
	layers   []string // for the classic store: the digests of the layers' files, which may be compressed
	manifest []byte   // for containerd's store: the new manifest, which is not among the blobs
}

// errCorrupt is the error for a blob whose content does not match its digest.
type errCorrupt struct{ digest string }

func (e errCorrupt) Error() string { return "the content of " + e.digest + " is damaged" }

// write copies the blobs from r into the archive and verifies the digest of each blob. The engine uses the
// blobs only after the archive is complete, so it never uses an unverified blob.
func (a archive) write(w io.Writer, blobs []blob, r io.Reader) error {
	out := tar.NewWriter(w)
	var root []byte
	for _, b := range blobs {
		if err := out.WriteHeader(header(fileOf(b.Digest), b.Size)); err != nil {
			return err
		}
		hash := sha256.New()
		to := io.MultiWriter(out, hash)
		var kept bytes.Buffer
		if b.Digest == a.info.ID {
			if b.Size > maxConfig {
				return fmt.Errorf("the config of the image has %d bytes; at most %d are read", b.Size, maxConfig)
			}
			to = io.MultiWriter(out, hash, &kept)
		}
		if _, err := io.CopyN(to, r, b.Size); err != nil {
			return err
		}
		if "sha256:"+hex.EncodeToString(hash.Sum(nil)) != b.Digest {
			return errCorrupt{b.Digest}
		}
		if b.Digest == a.info.ID {
			root = kept.Bytes()
		}
	}
	files, err := a.index(root)
	if err != nil {
		return err
	}
	for _, f := range files {
		if err := out.WriteHeader(header(f.name, int64(len(f.data)))); err != nil {
			return err
		}
		if _, err := out.Write(f.data); err != nil {
			return err
		}
	}
	return out.Close()
}

type file struct {
	name string
	data []byte
}

// index returns the metadata files that describe the blobs in the archive. root is the content of the blob
// whose digest is the image ID.
func (a archive) index(root []byte) ([]file, error) {
	if !a.info.Manifest {
		return a.dockerIndex(root)
	}
	if a.manifest == nil {
		return a.ociIndex(root)
	}
	files, err := a.ociIndex(a.manifest)
	return append(files, file{fileOf(a.info.ID), a.manifest}), err
}

// dockerIndex returns the archive's metadata in the format of `docker save`.
func (a archive) dockerIndex(config []byte) ([]file, error) {
	layers, err := diffIDsOf(config)
	if err != nil {
		return nil, err
	}
	if a.layers != nil {
		layers = a.layers // The engine decompresses them, and compares them with the config.
	}
	entry := struct {
		Config   string
		RepoTags []string
		Layers   []string
	}{Config: fileOf(a.info.ID), Layers: []string{}}
	if a.name != "" {
		entry.RepoTags = []string{a.name}
	}
	for _, layer := range layers {
		entry.Layers = append(entry.Layers, fileOf(layer))
	}
	data, err := json.Marshal([]any{entry})
	return []file{{"manifest.json", data}}, err
}

// ociIndex returns the archive's metadata in the OCI image layout format, which preserves the image ID.
func (a archive) ociIndex(manifest []byte) ([]file, error) {
	var root struct {
		MediaType string `json:"mediaType"`
		Manifests []any  `json:"manifests"`
	}
	if err := json.Unmarshal(manifest, &root); err != nil {
		return nil, fmt.Errorf("unreadable manifest of the image: %w", err)
	}
	if root.MediaType == "" { // the media type is optional in the OCI specification
		root.MediaType = manifestType
		if len(root.Manifests) > 0 {
			root.MediaType = indexType
		}
	}
	entry := map[string]any{"mediaType": root.MediaType, "digest": a.info.ID, "size": len(manifest)}
	if a.name != "" {
		name, err := reference.ParseNormalizedNamed(a.name)
		if err != nil {
			return nil, err
		}
		entry["annotations"] = map[string]string{"io.containerd.image.name": name.String()}
	}
	data, err := json.Marshal(map[string]any{
		"schemaVersion": 2, "mediaType": indexType, "manifests": []any{entry},
	})
	return []file{{"oci-layout", []byte(`{"imageLayoutVersion":"1.0.0"}`)}, {"index.json", data}}, err
}

func header(name string, size int64) *tar.Header {
	return &tar.Header{Typeflag: tar.TypeReg, Name: name, Mode: 0o644, Size: size}
}

// fileOf returns the name of a blob in an archive.
func fileOf(digest string) string { return blobsDir + strings.TrimPrefix(digest, "sha256:") }

func digestOf(data []byte) string {
	sum := sha256.Sum256(data)
	return "sha256:" + hex.EncodeToString(sum[:])
}
