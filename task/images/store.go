package images

import (
	"encoding/json"
	"errors"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/containerd/errdefs"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/content"
	"github.com/shoal-cluster/shoal/cluster/lib/atomicfile"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
)

const (
	// layerScope has the blobs of all images, so that a layer is stored once. A node checks each request by its image.
	layerScope = "layers"
	// indexName is the file that lists the stored images.
	indexName = "images.json"
)

// storedImage describes an image in the content store, in the form in which the engine had it.
type storedImage struct {
	Info api.ImageInfo
	// Volumes are the paths of the image's VOLUME instructions, which a deployment needs to keep the data there.
	Volumes []string `json:",omitempty"`
	// Blobs are sorted by digest.
	Blobs []api.Blob
}

func (i storedImage) content() api.Content { return api.Content{Stack: layerScope, Blobs: i.Blobs} }

// Store keeps images that no registry has outside the engine, where "docker image prune" cannot remove them. A stored image
// is not loaded back until a task needs it: the store is one more source, for this node and for others.
type Store struct {
	cfg   StoreConfig
	blobs *content.Store
	log   *zap.Logger
	// wanted has the IDs of the images that Run is to store.
	wanted *notify.Set
	// failed has the IDs of the images that could not be stored since the last collection.
	failed sync.Map
	// restored has the times at which images have come from a backup, by ID.
	restored sync.Map
	// importing is read-locked during an import, whose blobs are not in the index yet and must not be collected.
	importing sync.RWMutex
	// updating serializes changes of the index.
	updating sync.Mutex

	mu     sync.Mutex
	images map[string]storedImage // by ID; nil until the index has been read
}

// NewStore returns a Store, which stores nothing unless Run is called.
func NewStore(cfg StoreConfig) *Store {
	blobs := content.New(cfg.Dir, content.Options{Encoding: content.Compressed(), Reserve: content.LargeReserve})
	return &Store{cfg: cfg, blobs: blobs, log: cfg.Log.Named("images"), wanted: notify.NewSet()}
}

// index returns the stored images. The caller must not modify the map.
func (s *Store) index() map[string]storedImage {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.images == nil {
		raw, err := os.ReadFile(filepath.Join(s.cfg.Dir, indexName))
		if err != nil || json.Unmarshal(raw, &s.images) != nil || s.images == nil {
			s.images = map[string]storedImage{} // The leader asks for the images again, and their blobs are still there.
		}
	}
	return s.images
}

// updateIndex changes the list of stored images.
func (s *Store) updateIndex(change func(images map[string]storedImage)) error {
	s.updating.Lock()
	defer s.updating.Unlock()
	next := maps.Clone(s.index())
	change(next)
	raw, err := json.Marshal(next)
	if err == nil {
		err = atomicfile.Write(filepath.Join(s.cfg.Dir, indexName), raw, 0o600)
	}
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.images = next
	return nil
}

// find returns an image if the store has all its blobs. A nil Store has no images.
func (s *Store) find(id string) (storedImage, bool) {
	if s == nil {
		return storedImage{}, false
	}
	image, ok := s.index()[id]
	isMissing := func(b api.Blob) bool { return !s.blobs.Has(layerScope, b) }
	return image, ok && !slices.ContainsFunc(image.Blobs, isMissing)
}

// Held returns those of the images that the store has.
func (s *Store) Held(ids []string) map[string]api.HeldImage {
	held := map[string]api.HeldImage{}
	for _, id := range ids {
		if image, ok := s.find(id); ok {
			held[id] = api.HeldImage{Platform: image.Info.Platform, Size: uint64(image.content().Size()), Stored: true}
		}
	}
	return held
}

// Image describes a stored image. It returns the zero value if the store does not have the image.
func (s *Store) Image(id string) api.NodeImage {
	image, ok := s.find(id)
	if !ok {
		return api.NodeImage{}
	}
	return api.NodeImage{ID: id, Platform: image.Info.Platform, Volumes: image.Volumes}
}

// Keep asks for images to be copied from the engine into the store. It returns at once, and reports whether any of them is
// still to be stored. An image that could not be stored is skipped for a while.
func (s *Store) Keep(ids []string) (isStoring bool) {
	for _, id := range ids {
		if s.isDue(id) {
			s.wanted.Add(id)
			isStoring = true
		}
	}
	return isStoring
}

func (s *Store) isDue(id string) bool {
	_, isStored := s.find(id)
	_, hasFailed := s.failed.Load(id)
	return !isStored && !hasFailed
}

// requested returns the blobs of a stored image that another node asks for.
func (s *Store) requested(image storedImage, req Request) ([]Blob, error) {
	if image.Info.Converted != req.Converted {
		return nil, errOtherForm
	}
	want := req.Want
	if len(want) == 0 {
		for _, b := range image.Blobs {
			want = append(want, b.Digest)
		}
	}
	var blobs []Blob
	for _, digest := range want {
		i, ok := slices.BinarySearchFunc(image.Blobs, digest, func(b api.Blob, digest string) int { return strings.Compare(b.Digest, digest) })
		if !ok {
			return nil, errdefs.ErrNotFound.WithMessage("the image has no part " + digest)
		}
		b := image.Blobs[i]
		blobs = append(blobs, Blob{Digest: b.Digest, Size: b.Size, Write: func(w io.Writer, from int64) error { return s.write(w, b, from) }})
	}
	return blobs, nil
}

func (s *Store) write(w io.Writer, b api.Blob, from int64) error {
	r, err := s.blobs.Open(layerScope, b)
	if err != nil {
		return err
	}
	if _, err = io.CopyN(io.Discard, r, from); err == nil {
		_, err = io.Copy(w, r)
	}
	return errors.Join(err, r.Close())
}

// ownStore stands for this node's Store in a list of sources.
const ownStore = "content-store"

// sources returns the store as the only source of the wanted images that it has.
func (s *Store) sources(w Wanted) []api.ImageSource {
	held := slices.Sorted(maps.Keys(s.Held(w.IDs)))
	if len(held) == 0 {
		return nil
	}
	return []api.ImageSource{{NodeID: ownStore, Name: "this node's content store", IDs: held}}
}

var errNotStored = errdefs.ErrNotFound.WithMessage("it no longer has the image")

func (s *Store) describe(req Request) (api.ImageInfo, error) {
	image, ok := s.find(req.ID)
	if !ok {
		return api.ImageInfo{}, errNotStored
	}
	return image.Info, nil
}

// open returns the stream that another node would get for a request.
func (s *Store) open(req Request) (io.ReadCloser, error) {
	image, ok := s.find(req.ID)
	if !ok {
		return nil, errNotStored
	}
	blobs, err := s.requested(image, req)
	if err != nil {
		return nil, err
	}
	r, w := io.Pipe()
	// The goroutine ends with its next write after the reader is closed.
	go func() { _ = w.CloseWithError(writeStream(w, blobs, req.Skip)) }()
	return r, nil
}
