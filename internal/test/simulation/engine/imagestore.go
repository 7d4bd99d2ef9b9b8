package engine

import (
	"cmp"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/distribution/reference"
	"github.com/docker/docker/api/types/events"
)

// imageStoreConfig connects an image store to its engine. The store never holds its lock while it calls these functions.
type imageStoreConfig struct {
	Hostname string
	InUse    func(imageID string) bool // InUse reports whether a container, running or not, was created from the image.
	Publish  func(events.Message)
}

// imageStore is Docker's classic image store, in memory.
type imageStore struct {
	cfg       imageStoreConfig
	times     imageTimes
	transport http.RoundTripper // The transport connects to registries.

	mu     sync.Mutex
	images map[string]Image  // The key is the ID. These images have no Tags and Digests.
	names  map[string]string // The key is a tag or a digest in the short form, and the value is an ID.
}

func newImageStore(cfg imageStoreConfig) *imageStore {
	return &imageStore{
		cfg:       cfg,
		times:     imageTimes{pullLayer: 400 * time.Millisecond, loadLayer: 200 * time.Millisecond, buildStep: 300 * time.Millisecond},
		transport: &http.Transport{IdleConnTimeout: 5 * time.Second, DisableCompression: true},
		images:    map[string]Image{},
		names:     map[string]string{},
	}
}

// find returns the image that has a tag, a digest, an ID or the beginning of an ID.
func (s *imageStore) find(ref string) (Image, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	id, ok := s.names[shortImageName(ref)]
	if !ok {
		id, ok = s.matchID(ref)
	}
	if !ok {
		return Image{}, false
	}
	return s.snapshot(id), true
}

func (s *imageStore) matchID(ref string) (string, bool) {
	prefix := "sha256:" + strings.TrimPrefix(ref, "sha256:")
	var matches []string
	for id := range s.images {
		if id == ref || strings.HasPrefix(id, prefix) {
			matches = append(matches, id)
		}
	}
	if ref == "" || len(matches) != 1 {
		return "", false
	}
	return matches[0], true
}

func (s *imageStore) snapshot(id string) Image {
	img := s.images[id]
	for name, named := range s.names {
		switch {
		case named != id:
		case strings.Contains(name, "@"):
			img.Digests = append(img.Digests, name)
		default:
			img.Tags = append(img.Tags, name)
		}
	}
	slices.Sort(img.Tags)
	slices.Sort(img.Digests)
	return img
}

// list returns all images, the newest first.
func (s *imageStore) list() []Image {
	s.mu.Lock()
	defer s.mu.Unlock()
	var list []Image
	for id := range s.images {
		list = append(list, s.snapshot(id))
	}
	slices.SortFunc(list, func(a, b Image) int { return cmp.Or(b.Created.Compare(a.Created), cmp.Compare(a.ID, b.ID)) })
	return list
}

// add stores an image, and moves the image's tags and digests to it. An image without an ID gets one.
func (s *imageStore) add(img Image) {
	if img.config == nil {
		img = img.withConfig()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, name := range img.names() {
		s.names[shortImageName(name)] = img.ID
	}
	if tagged := s.images[img.ID].Tagged; tagged.After(img.Tagged) {
		img.Tagged = tagged
	}
	img.Tags = nil
	img.Digests = nil
	s.images[img.ID] = img
}

// fillLayers gives the lowest layers of an image their data from the store, and returns how many it has filled. As in
// Docker, the store has a layer only together with all layers below it.
func (s *imageStore) fillLayers(img Image) (filled int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, other := range s.images {
		for i := 0; i < min(len(img.layers), len(other.layers)) && img.layers[i].digest == other.layers[i].digest; i++ {
			img.layers[i].data = other.layers[i].data
			filled = max(filled, i+1)
		}
	}
	return filled
}

// publish sends the event of an image.
func (s *imageStore) publish(action events.Action, id, name string) {
	now := time.Now()
	s.cfg.Publish(events.Message{
		Type:     events.ImageEventType,
		Action:   action,
		Actor:    events.Actor{ID: id, Attributes: map[string]string{"name": name}},
		Scope:    "local",
		Time:     now.Unix(),
		TimeNano: now.UnixNano(),
	})
}

// shortImageName returns the form in which the store keeps a reference: with a digest or a tag, but not both.
// It returns an invalid reference unchanged.
func shortImageName(ref string) string {
	named, err := reference.ParseNormalizedNamed(ref)
	if err != nil {
		return ref
	}
	if digested, ok := named.(reference.Digested); ok {
		return reference.FamiliarName(named) + "@" + digested.Digest().String()
	}
	return reference.FamiliarString(reference.TagNameOnly(named))
}
