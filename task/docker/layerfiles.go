package docker

import (
	"bytes"
	"compress/gzip"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/task/images"
)

// `docker save` writes a whole image to disk and reads it again, even if only one small layer is needed. To
// avoid that, layers are read directly from the engine's data directory. For each layer, that directory has
// the files and the tar headers of the original archive. The headers are in the format of
// github.com/vbatts/tar-split, which has not changed since Docker 1.10. The receiver of a layer verifies its
// digest, so wrong data in these files is detected.

// overlayDriver is the only Docker storage driver whose image layers shoal reads directly from disk.
const overlayDriver = "overlay2"

// Blobs implements images.Engine.
func (im *Images) Blobs(ctx context.Context, id string, want []string) ([]images.Blob, error) {
	info, err := im.conn.cachedInfo(ctx)
	if err != nil {
		return nil, err
	}
	if info.Driver != overlayDriver || usesContainerdStore(info.DriverStatus) || len(want) == 0 {
		return nil, errors.ErrUnsupported
	}
	return layerFiles(info.DockerRootDir).blobs(id, want)
}

// layerFiles is the path of the Docker Engine's data directory, from which image layers are read.
type layerFiles string

func (d layerFiles) metadata(name ...string) string {
	return filepath.Join(append([]string{string(d), "image", overlayDriver}, name...)...)
}

func (d layerFiles) blobs(id string, want []string) ([]images.Blob, error) {
	config, err := os.ReadFile(d.metadata("imagedb", "content", "sha256", strings.TrimPrefix(id, "sha256:")))
	if err != nil {
		return nil, err
	}
	if digestOf(config) != id {
		return nil, fmt.Errorf("the config of image %s is damaged", id)
	}
	var image struct {
		RootFS struct {
			Layers []string `json:"diff_ids"`
		} `json:"rootfs"`
	}
	if err := json.Unmarshal(config, &image); err != nil {
		return nil, err
	}
	chains := chainIDs(image.RootFS.Layers)
	out := make([]images.Blob, 0, len(want))
	for _, digest := range want {
		i := slices.Index(image.RootFS.Layers, digest)
		switch {
		case digest == id:
			out = append(out, images.Blob{Digest: id, Size: int64(len(config)), Write: func(w io.Writer, from int64) error {
				_, err := io.Copy(w, io.NewSectionReader(bytes.NewReader(config), from, int64(len(config))-from))
				return err
			}})
		case i < 0:
			return nil, fmt.Errorf("image %s has no layer %s", id, digest)
		default:
			l, err := d.layer(chains[i])
			if err != nil {
				return nil, err
			}
			out = append(out, images.Blob{Digest: digest, Size: l.size, Write: l.write})
		}
	}
	return out, nil
}

func digestOf(data []byte) string {
	sum := sha256.Sum256(data)
	return "sha256:" + hex.EncodeToString(sum[:])
}

// chainIDs returns the chain IDs of an image's layers. The engine stores each layer under its chain ID, a
// digest that covers the layer and all layers below it.
func chainIDs(layers []string) (out []string) {
	for i, layer := range layers {
		if i > 0 {
			layer = digestOf([]byte(out[i-1] + " " + layer))
		}
		out = append(out, layer)
	}
	return out
}

// layerFile holds the paths of the tar headers and of the extracted files of one image layer.
type layerFile struct {
	headers, files string
	size           int64
}

// part is an entry in a layer's tar-split metadata. It stands for either the content of a file or the raw
// archive bytes between two files.
type part struct {
	Type    int    `json:"type"`
	Name    string `json:"name"`
	RawName []byte `json:"name_raw"` // RawName is set instead of Name if the file name is not valid UTF-8.
	Size    int64  `json:"size"`
	Payload []byte `json:"payload"`
}

const (
	partFile    = 1
	partBetween = 2
)

func (p *part) length() int64 {
	if p.Type == partFile {
		return p.Size
	}
	return int64(len(p.Payload))
}

func (d layerFiles) layer(chain string) (*layerFile, error) {
	dir := d.metadata("layerdb", "sha256", strings.TrimPrefix(chain, "sha256:"))
	cache, err := os.ReadFile(filepath.Join(dir, "cache-id"))
	if err != nil {
		return nil, err
	}
	l := &layerFile{
		headers: filepath.Join(dir, "tar-split.json.gz"),
		files:   filepath.Join(string(d), overlayDriver, strings.TrimSpace(string(cache)), "diff"),
	}
	return l, l.parts(func(p *part) error {
		l.size += p.length()
		return nil
	})
}

func (l *layerFile) parts(do func(*part) error) error {
	f, err := os.Open(l.headers)
	if err != nil {
		return err
	}
	defer f.Close()
	unpacked, err := gzip.NewReader(f)
	if err != nil {
		return err
	}
	for entries := json.NewDecoder(unpacked); ; {
		var p part
		if err := entries.Decode(&p); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		if p.Type != partFile && p.Type != partBetween {
			return fmt.Errorf("%s has an unknown part %d", l.headers, p.Type)
		}
		if err := do(&p); err != nil {
			return err
		}
	}
}

// write writes the layer's tar archive to w, starting at the byte offset from.
func (l *layerFile) write(w io.Writer, from int64) error {
	files, err := os.OpenRoot(l.files) // Symbolic links in the layer must not escape from the layer's directory.
	if err != nil {
		return err
	}
	defer files.Close()
	at := int64(0)
	return l.parts(func(p *part) error {
		n := p.length()
		skip := min(max(from-at, 0), n)
		at += n
		switch {
		case skip == n:
			return nil
		case p.Type == partBetween:
			_, err := w.Write(p.Payload[skip:])
			return err
		}
		return copyFile(w, files, p, skip)
	})
}

func copyFile(w io.Writer, files *os.Root, p *part, skip int64) error {
	name := p.Name
	if name == "" {
		name = string(p.RawName)
	}
	f, err := files.Open(strings.TrimLeft(name, "/"))
	if err != nil {
		return err
	}
	defer f.Close()
	if _, err := f.Seek(skip, io.SeekStart); err != nil {
		return err
	}
	_, err = io.CopyN(w, f, p.Size-skip)
	return err
}
