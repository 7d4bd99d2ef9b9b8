package engine

import (
	"archive/tar"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"path"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/events"
)

// imageArchiveEntry describes an image in the file manifest.json of an archive.
type imageArchiveEntry struct {
	Config   string
	RepoTags []string
	Layers   []string
}

func imageBlobPath(digest string) string {
	return "blobs/sha256/" + strings.TrimPrefix(digest, "sha256:")
}

// serveSave answers GET /images/get. As in Docker, an image that is saved by its ID has no tag in the archive.
func (s *imageStore) serveSave(w http.ResponseWriter, r *http.Request) {
	files := map[string][]byte{}
	var entries []imageArchiveEntry
	for _, ref := range r.URL.Query()["names"] {
		img, ok := s.find(ref)
		if !ok {
			writeImageError(w, errNoSuchImage(ref))
			return
		}
		entry := imageArchiveEntry{Config: imageBlobPath(img.ID)}
		files[entry.Config] = img.config
		if name := shortImageName(ref); slices.Contains(img.Tags, name) {
			entry.RepoTags = []string{name}
		}
		for _, l := range img.layers {
			entry.Layers = append(entry.Layers, imageBlobPath(l.digest))
			files[imageBlobPath(l.digest)] = l.data
		}
		entries = append(entries, entry)
	}
	files["manifest.json"], _ = json.Marshal(entries) // The type has no field that can fail to encode.
	w.Header().Set("Content-Type", "application/x-tar")
	_ = writeImageFiles(w, files) // Writing fails only if the client has gone away.
}

// serveLoad answers POST /images/load. It changes nothing unless the archive has arrived completely.
func (s *imageStore) serveLoad(w http.ResponseWriter, r *http.Request) {
	progress := &imageProgress{w: w}
	files, err := readImageFiles(r.Body)
	if err != nil {
		progress.fail(err)
		return
	}
	var entries []imageArchiveEntry
	if err := json.Unmarshal(files["manifest.json"], &entries); err != nil {
		progress.fail(fmt.Errorf("invalid archive: manifest.json: %w", err))
		return
	}
	for _, entry := range entries {
		img, err := s.load(r.Context(), entry, files)
		if err != nil {
			progress.fail(err)
			return
		}
		for _, tag := range img.Tags {
			progress.printf("Loaded image: %s\n", tag)
		}
		if len(img.Tags) == 0 {
			progress.printf("Loaded image ID: %s\n", img.ID)
		}
	}
}

// load stores one image of an archive. The archive may leave out the lowest layers, if the store already has them.
func (s *imageStore) load(ctx context.Context, entry imageArchiveEntry, files map[string][]byte) (Image, error) {
	img, err := parseImage(files[entry.Config])
	if err != nil {
		return Image{}, err
	}
	if len(entry.Layers) != len(img.layers) {
		return Image{}, fmt.Errorf("invalid manifest, layers length mismatch: expected %d, got %d", len(img.layers), len(entry.Layers))
	}
	for i := s.fillLayers(img); i < len(img.layers); i++ {
		data, ok := files[entry.Layers[i]]
		if !ok {
			return Image{}, fmt.Errorf("open %s: no such file or directory", entry.Layers[i])
		}
		if got := contentDigest(data); got != img.layers[i].digest {
			return Image{}, fmt.Errorf("invalid diffID for layer %d: expected %q, got %q", i, img.layers[i].digest, got)
		}
		if err := spendImageTime(ctx, s.times.loadLayer); err != nil {
			return Image{}, err
		}
		img.layers[i].data = data
	}
	img.Tags = entry.RepoTags
	s.add(img)
	s.publish(events.ActionLoad, img.ID, img.ID)
	return img, nil
}

// readImageFiles returns the files of a tar archive by their paths. The content of a symbolic link is its target.
func readImageFiles(r io.Reader) (map[string][]byte, error) {
	files := map[string][]byte{}
	archive := tar.NewReader(r)
	for {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) {
			// The server notices that a client has gone away only after the request's body has been read to its end.
			_, err = io.Copy(io.Discard, r)
			return files, err
		}
		if err != nil {
			return nil, err
		}
		switch name := path.Clean(header.Name); header.Typeflag {
		case tar.TypeSymlink:
			files[name] = []byte(header.Linkname)
		case tar.TypeReg:
			if files[name], err = io.ReadAll(archive); err != nil {
				return nil, err
			}
		}
	}
}

// writeImageFiles writes a tar archive that depends only on the paths and contents of the files.
func writeImageFiles(w io.Writer, files map[string][]byte) error {
	archive := tar.NewWriter(w)
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if err := archive.WriteHeader(&tar.Header{Name: name, Mode: 0o644, Size: int64(len(files[name]))}); err != nil {
			return err
		}
		if _, err := archive.Write(files[name]); err != nil {
			return err
		}
	}
	return archive.Close()
}
