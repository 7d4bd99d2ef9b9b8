package images

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/content"
)

// A backup has an image in the form of the content store. So a restored image is loaded, converted and verified like any
// stored image, whichever image store the new server's engine has.

// Export returns the description of an image, and its blobs, which can be read until the caller calls done.
func (s *Source) Export(ctx context.Context, id string) (description string, blobs []Blob, done func(), err error) {
	image, isStored := s.store.find(id)
	done = func() {}
	if isStored {
		blobs, err = s.store.requested(image, Request{ID: id, Converted: image.Info.Converted})
	}
	// A stored image may be incomplete.
	if !isStored || err == nil && checkComplete(image.Info, blobs) != nil {
		image, blobs, done, err = s.exportFromEngine(ctx, id)
	}
	if err != nil {
		return "", nil, nil, err
	}
	raw, _ := json.Marshal(image) // This cannot fail for strings and numbers.
	return string(raw), blobs, done, nil
}

func (s *Source) exportFromEngine(ctx context.Context, id string) (image storedImage, blobs []Blob, done func(), err error) {
	if image.Info, err = s.engine.ImageInfo(ctx, id); err != nil {
		return image, nil, nil, err
	}
	described, err := s.engine.Image(ctx, id, []string{id})
	if err != nil {
		return image, nil, nil, err
	}
	digests, texts, err := s.store.partsOf(ctx, s, image.Info)
	if err != nil {
		return image, nil, nil, err
	}
	if blobs, done, err = s.engineBlobs(ctx, Request{ID: id, Want: digests, Converted: image.Info.Converted}); err != nil {
		return image, nil, nil, err
	}
	blobs = append(texts, blobs...)
	if err := checkComplete(image.Info, blobs); err != nil {
		done()
		return image, nil, nil, err
	}
	image.Volumes = described.Volumes
	for _, b := range blobs {
		image.Blobs = append(image.Blobs, api.Blob{Digest: b.Digest, Size: b.Size})
	}
	slices.SortFunc(image.Blobs, func(a, b api.Blob) int { return strings.Compare(a.Digest, b.Digest) })
	return image, blobs, done, nil
}

// restoredGrace is how long a restored image stays although no service needs it. Its services are created after it.
const restoredGrace = time.Hour

// Import adds an image from a backup to the store. write must write the blob with a digest.
func (s *Source) Import(description string, write func(w io.Writer, digest string) error) error {
	var image storedImage
	if err := json.Unmarshal([]byte(description), &image); err != nil {
		return fmt.Errorf("read the description of the image: %w", err)
	}
	s.store.importing.RLock()
	defer s.store.importing.RUnlock()
	// A service cannot run without this image, so it may use the space that precautionary copies leave free.
	blobs := content.New(s.store.cfg.Dir, content.Options{Encoding: content.Compressed()})
	for _, b := range blobs.Touch(layerScope, image.Blobs) {
		if err := blobs.PutFrom(layerScope, b, func(w *io.PipeWriter) error { return write(w, b.Digest) }); err != nil {
			return err
		}
	}
	s.store.restored.Store(image.Info.ID, time.Now())
	defer s.store.wanted.Add(image.Info.ID) // This wakes Run, which sets no timer while the store is empty.
	return s.store.updateIndex(func(images map[string]storedImage) { images[image.Info.ID] = image })
}

// wasJustRestored reports whether an image has come from a backup within restoredGrace.
func (s *Store) wasJustRestored(id string) bool {
	at, ok := s.restored.Load(id)
	return ok && time.Since(at.(time.Time)) < restoredGrace
}
