package docker

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"github.com/distribution/reference"
	"github.com/docker/docker/api/types/image"
	"github.com/docker/docker/client"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/atomicfile"
	"github.com/shoal-cluster/shoal/task/images"
)

// receivedFile is the name of the file that lists the images which this node received from other nodes, and the
// local base images of its builds.
const receivedFile = "received-images.json"

// received records which images this node received from other nodes, and which local images had their tags
// before. A received image gets its tag only if the tag is unused or belongs to another received image.
// Otherwise a user of this engine has put the tag on a different image, and that image keeps the tag.
type received struct {
	dir string // The directory in which the records are saved. If it is empty, the records are kept only in memory.

	mu     sync.Mutex
	images map[string]receivedImage // The key is the image ID. The map is nil until the file has been read.
	// awaited holds the IDs of received images that the engine does not list yet. Several images may be
	// downloading at the same time.
	awaited map[string]bool
}

type receivedImage struct {
	Name string
	// Kept is the ID of the existing local image that kept the tag. It is empty if the received image got the tag.
	Kept string `json:",omitempty"`
	// Ref is the repository and digest by which services refer to the image, if another node pulled the image
	// from a registry. The engine does not learn this reference when it loads an image archive.
	Ref string `json:",omitempty"`
	// EarlierRefs are the other references under which the node has received the same image, such as that of a mirror.
	EarlierRefs []string `json:",omitempty"`
	// Conversions are the other IDs by which the cluster knows the image, the oldest first.
	Conversions []images.Conversion `json:",omitempty"`
	// Native is true if the engine had the image before the first conversion.
	Native bool `json:",omitempty"`
	// LocalBase is true if the engine did not report the image as pulled before a build used it. It is also set for
	// images that were built or loaded on this node. A push clears it.
	LocalBase bool `json:",omitempty"`
}

// refs returns all references with a digest by which services refer to the image.
func (a receivedImage) refs() []string {
	if a.Ref == "" {
		return slices.Clone(a.EarlierRefs)
	}
	return append([]string{a.Ref}, a.EarlierRefs...)
}

func newReceived(dir string) *received { return &received{dir: dir, awaited: map[string]bool{}} }

// load reads the file of received images. An unreadable file counts as empty: existing images then keep
// their tags, converted images are received again, and the local bases of earlier builds count as pulled.
func (r *received) load() {
	if r.images != nil {
		return
	}
	r.images = map[string]receivedImage{}
	if r.dir == "" {
		return
	}
	if b, err := os.ReadFile(filepath.Join(r.dir, receivedFile)); err == nil && json.Unmarshal(b, &r.images) != nil {
		r.images = map[string]receivedImage{}
	}
}

func (r *received) get(id string) receivedImage {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.load()
	return r.images[id]
}

// pinned returns the ID of the image that was received from another node for a reference with a digest, or ""
// if there is no such image.
func (r *received) pinned(ref string) string {
	want := canonical(ref)
	if want == "" {
		return ""
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.load()
	for id, a := range r.images {
		if a.Ref == want || slices.Contains(a.EarlierRefs, want) {
			return id
		}
	}
	return ""
}

// canonical returns the repository and digest of an image reference, without the tag. It returns "" if the
// reference has no digest.
func canonical(ref string) string {
	named, err := reference.ParseNormalizedNamed(ref)
	if err != nil {
		return ""
	}
	if d, ok := named.(reference.Digested); ok {
		return named.Name() + "@" + d.Digest().String()
	}
	return ""
}

// withoutDigest returns an image reference in its short form, such as "nginx:1", without the digest. It
// returns "" if the reference has a digest but no tag.
func withoutDigest(ref string) string {
	named, err := reference.ParseNormalizedNamed(ref)
	if err != nil {
		return ref
	}
	if _, ok := named.(reference.Digested); !ok {
		return familiar(ref)
	}
	tagged, ok := named.(reference.Tagged)
	if !ok {
		return ""
	}
	return reference.FamiliarName(named) + ":" + tagged.Tag()
}

// add records an image received from another node, and drops the records of images that no longer exist.
func (r *received) add(id string, a receivedImage, exists map[string]bool) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.load()
	r.awaited[id] = true
	r.dropRemoved(exists)
	a.Conversions, a.Native = r.images[id].Conversions, r.images[id].Native
	a.EarlierRefs = slices.DeleteFunc(r.images[id].refs(), func(ref string) bool { return ref == a.Ref })
	r.images[id] = a
	return r.save()
}

// dropRemoved drops the records of images that no longer exist. The caller must hold the lock.
func (r *received) dropRemoved(exists map[string]bool) {
	maps.DeleteFunc(r.awaited, func(id string, _ bool) bool { return exists[id] })
	maps.DeleteFunc(r.images, func(id string, _ receivedImage) bool { return !exists[id] && !r.awaited[id] })
}

// existingImages returns the set of the engine's image IDs.
func existingImages(ctx context.Context, c *client.Client) (map[string]bool, error) {
	list, err := c.ImageList(ctx, image.ListOptions{All: true})
	exists := map[string]bool{}
	for _, i := range list {
		exists[i.ID] = true
	}
	return exists, err
}

// save writes the file of received images. The caller must hold the lock.
func (r *received) save() error {
	if r.dir == "" {
		return nil
	}
	b, err := json.Marshal(r.images)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(r.dir, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return atomicfile.Write(filepath.Join(r.dir, receivedFile), b, 0o600)
}

// explain adjusts the result of looking up an image tag, using the records of images that this node received
// from other nodes. It sets the result's Kept field if this node received the image that a service needs but
// left the tag on an existing local image. It clears the time of tagging if shoal set the tag, not a user.
// named and held are the local IDs of found.ID and found.Held.
func (r *received) explain(name, named string, held []string, found *api.NodeImage) {
	if named == "" {
		return
	}
	if a := r.get(named); a.Name == familiar(name) && a.Kept == "" {
		found.Tagged = time.Time{}
	}
	for _, id := range held {
		a := r.get(id)
		found.Kept = found.Kept || id != named && a.Name == familiar(name) && a.Kept == named
	}
}

// NameFor implements images.Engine.
func (im *Images) NameFor(ctx context.Context, id, name string) (tag string, err error) {
	ref := canonical(name)
	name = withoutDigest(name)
	err = im.conn.do(ctx, func(c *client.Client) error {
		a := receivedImage{Name: name, Ref: ref}
		var here image.InspectResponse
		var err error
		if name != "" {
			here, err = c.ImageInspect(ctx, name)
		}
		if err != nil && !errdefs.IsNotFound(err) {
			return err
		}
		if was := im.received.get(here.ID); err == nil && here.ID != id && (was.Name != name || was.Kept != "") {
			a.Kept = here.ID
		} else {
			tag = name
		}
		exists, err := existingImages(ctx, c)
		if err != nil {
			return err
		}
		if err := im.received.add(id, a, exists); err != nil {
			return fmt.Errorf("record the image's name: %w", err)
		}
		return nil
	})
	return tag, err
}
