package images

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
)

const (
	// collectEvery is how often the leader is asked which of the stored images are still needed.
	collectEvery = 10 * time.Minute
	// meteredCollectEvery replaces collectEvery on a node with a metered connection.
	meteredCollectEvery = 24 * time.Hour
)

// StoreConfig configures a Store.
type StoreConfig struct {
	Engine Engine
	Dir    string
	// Needed asks the leader which of the given images a revision or a release refers to, and returns their IDs.
	Needed  func(ctx context.Context, images []api.LocalImage) ([]string, error)
	Metered func() bool
	Log     *zap.Logger
}

// Run stores the images that the leader asks for, and removes those that nothing needs, until ctx is canceled. It reads the
// engine's images through source. Without stored images, it sets no timer.
func (s *Store) Run(ctx context.Context, source *Source) error {
	hasFailed := false
	var collect <-chan time.Time
	var asked time.Time
	for {
		if collect == nil && (len(s.index()) > 0 || hasFailed) {
			collect = time.After(collectEvery)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-s.wanted.Ready:
			for _, id := range s.wanted.Take() {
				if !s.isDue(id) {
					continue
				}
				if err := s.store(ctx, source, id); err != nil && ctx.Err() == nil {
					s.failed.Store(id, true)
					hasFailed = true
					s.log.Warn("cannot keep an image in the content store; pruning the engine's images can remove it",
						zap.String("image", id), zap.Error(err))
				}
			}
		case <-collect:
			collect = nil
			s.failed.Clear()
			hasFailed = false
			asksLeader := !s.cfg.Metered() || time.Since(asked) >= meteredCollectEvery
			if asksLeader {
				asked = time.Now()
			}
			if err := s.collect(ctx, asksLeader); err != nil {
				s.log.Debug("cannot remove images from the content store", zap.Error(err))
			}
		}
	}
}

// store copies the blobs of an image that the store does not have from the engine.
func (s *Store) store(ctx context.Context, source *Source, id string) error {
	s.importing.RLock()
	defer s.importing.RUnlock()
	info, err := s.cfg.Engine.ImageInfo(ctx, id)
	if err != nil {
		return err
	}
	// Without this check, an engine with containerd's image store would first write the whole image to the disk.
	if err := s.blobs.CheckSpace(0); err != nil {
		return err
	}
	digests, texts, err := s.partsOf(ctx, source, info)
	if err != nil {
		return err
	}
	described, err := s.cfg.Engine.Image(ctx, id, []string{id})
	if err != nil {
		return err
	}
	image := storedImage{Info: info, Volumes: described.Volumes}
	known := s.knownBlobs()
	var unknown []string
	for _, digest := range digests {
		if b, ok := known[digest]; ok && s.blobs.Has(layerScope, b) {
			image.Blobs = append(image.Blobs, b)
		} else {
			unknown = append(unknown, digest)
		}
	}
	blobs := texts
	if len(unknown) > 0 || len(digests) == 0 {
		read, done, err := source.engineBlobs(ctx, Request{ID: id, Want: unknown, Converted: info.Converted})
		if err != nil {
			return err
		}
		defer done()
		blobs = append(blobs, read...)
	}
	if err := checkComplete(info, blobs); err != nil {
		return err
	}
	added, err := s.putAll(ctx, blobs)
	if err != nil {
		return err
	}
	image.Blobs = append(image.Blobs, added...)
	slices.SortFunc(image.Blobs, func(a, b api.Blob) int { return strings.Compare(a.Digest, b.Digest) })
	return s.updateIndex(func(images map[string]storedImage) { images[id] = image })
}

// partsOf returns the digests of the blobs that the engine has of an image, or none if only its export can list them. texts
// are the original manifests of a converted image, which the engine does not have.
func (s *Store) partsOf(ctx context.Context, source *Source, info api.ImageInfo) (digests []string, texts []Blob, err error) {
	switch {
	case !info.Manifest:
		return unique(append([]string{info.ID}, info.Layers...)), nil, nil
	case !info.Converted:
		return nil, nil, nil
	}
	l, err := readLayout(info, func(digest string) ([]byte, error) { return source.readEngineBlob(ctx, info, digest) })
	if err != nil {
		return nil, nil, err
	}
	for _, text := range l.manifests {
		texts = append(texts, textBlob(digestOf([]byte(text)), text))
	}
	return unique(append([]string{l.config}, l.layers...)), texts, nil
}

// knownBlobs returns the blobs of all stored images by digest.
func (s *Store) knownBlobs() map[string]api.Blob {
	known := map[string]api.Blob{}
	for _, image := range s.index() {
		for _, b := range image.Blobs {
			known[b.Digest] = b
		}
	}
	return known
}

// putAll stores blobs, unless the disk is too full for all of them.
func (s *Store) putAll(ctx context.Context, blobs []Blob) (stored []api.Blob, err error) {
	for _, b := range blobs {
		stored = append(stored, api.Blob{Digest: b.Digest, Size: b.Size})
	}
	missing := api.Content{Blobs: s.blobs.Touch(layerScope, stored)}
	if err := s.blobs.CheckSpace(missing.Size()); err != nil {
		return nil, err
	}
	for i, b := range blobs {
		if !slices.Contains(missing.Blobs, stored[i]) {
			continue
		}
		if err := s.put(ctx, b); err != nil {
			return nil, err
		}
	}
	return stored, nil
}

func (s *Store) put(ctx context.Context, b Blob) error {
	return s.blobs.PutFrom(layerScope, api.Blob{Digest: b.Digest, Size: b.Size}, func(w *io.PipeWriter) error {
		defer context.AfterFunc(ctx, func() { _ = w.CloseWithError(ctx.Err()) })()
		return b.Write(w, 0)
	})
}

// collect removes the images that no revision or release needs.
func (s *Store) collect(ctx context.Context, asksLeader bool) (err error) {
	if !s.importing.TryLock() {
		return nil
	}
	defer s.importing.Unlock()
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	var all []api.LocalImage
	for id := range s.index() {
		all = append(all, api.LocalImage{ID: id})
	}
	remove := map[string]bool{}
	if asksLeader && len(all) > 0 {
		var needed []string
		needed, err = s.cfg.Needed(ctx, all)
		for _, image := range all {
			remove[image.ID] = err == nil && !slices.Contains(needed, image.ID) && !s.wasJustRestored(image.ID)
		}
	}
	return errors.Join(err, s.remove(remove))
}

// remove removes images, and all blobs that no other image has. The caller must hold s.importing.
func (s *Store) remove(remove map[string]bool) error {
	if slices.Contains(slices.Collect(maps.Values(remove)), true) {
		drop := func(images map[string]storedImage) {
			maps.DeleteFunc(images, func(id string, _ storedImage) bool { return remove[id] })
		}
		if err := s.updateIndex(drop); err != nil {
			return fmt.Errorf("write the list of images: %w", err)
		}
	}
	var keep []api.Content
	for _, image := range s.index() {
		keep = append(keep, image.content())
	}
	return s.blobs.Collect(keep, time.Now())
}
