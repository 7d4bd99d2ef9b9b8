package imagegc

import (
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/distribution/reference"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/atomicfile"
)

// saveUses is the interval at which the last-used times of images are written to disk.
const saveUses = time.Hour

// Record tracks which of the engine's images this node pulled for tasks. All other images belong to the user
// and are never removed. The record is kept when the node leaves its cluster. It is saved immediately after a
// pull, because an image whose entry is lost would never be removed.
type Record struct {
	path string
	log  *zap.Logger

	mu     sync.Mutex
	images map[string]*entry // keyed by image ID
	saved  time.Time
}

type entry struct {
	// Names lists the fully qualified names by which tasks referred to the image, as repository:tag or
	// repository@digest.
	Names []string
	Used  time.Time // when the image was pulled or was last seen in use by a container
}

// content is the JSON format of the file that stores the image record.
type content struct{ Images map[string]*entry }

// OpenRecord reads the record of pulled images from path. If the file is unreadable, all existing images are
// treated as belonging to the user and are never removed.
func OpenRecord(path string, log *zap.Logger) *Record {
	r := &Record{path: path, log: log, images: map[string]*entry{}}
	b, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return r
	}
	var c content
	if err == nil {
		err = json.Unmarshal(b, &c)
	}
	if err != nil {
		log.Warn("cannot read which images were pulled for tasks; none of them will be removed", zap.String("file", path), zap.Error(err))
		return r
	}
	maps.DeleteFunc(c.Images, func(_ string, e *entry) bool { return e == nil })
	if c.Images != nil {
		r.images = c.Images
	}
	return r
}

// Pulled records that an image was pulled for a task under the given name. before lists the engine's images
// before the pull. If the user already had the image, or already had it under this name, it continues to
// belong to the user.
func (r *Record) Pulled(before []api.LocalImage, name string, now api.LocalImage) {
	name = fullName(name)
	if name == "" || now.ID == "" {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	e := r.images[now.ID]
	if i := slices.IndexFunc(before, func(i api.LocalImage) bool { return i.ID == now.ID }); i < 0 {
		e = &entry{} // also replaces a stale entry for an image that the user removed earlier
		r.images[now.ID] = e
	} else if e == nil || hasName(before[i], name) {
		return
	}
	if !slices.Contains(e.Names, name) {
		e.Names = append(e.Names, name)
	}
	e.Used = time.Now()
	r.save()
}

// Update deletes the entries of images that the engine no longer has, and updates the last-used time of
// images that containers use.
func (r *Record) Update(all []Image, now time.Time) {
	here := make(map[string]*Image, len(all))
	for i := range all {
		here[all[i].ID] = &all[i]
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	changed := false
	for id, e := range r.images {
		switch i := here[id]; {
		case i == nil:
			delete(r.images, id)
			changed = true
		case i.InUse:
			e.Used = now
			changed = changed || now.Sub(r.saved) >= saveUses
		}
	}
	if changed {
		r.save()
	}
}

// lastUse returns when an image was last used. It returns false if the image belongs to the user, because
// shoal did not pull it or because the user gave it another name.
func (r *Record) lastUse(i *Image) (time.Time, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	e := r.images[i.ID]
	if e == nil {
		return time.Time{}, false
	}
	for _, tag := range i.Tags {
		if !slices.Contains(e.Names, fullName(tag)) {
			return time.Time{}, false
		}
	}
	for _, d := range i.Digests {
		if !slices.ContainsFunc(e.Names, func(name string) bool { return repository(name) == repository(d) }) {
			return time.Time{}, false
		}
	}
	return e.Used, true
}

// save writes the image record to its file. If the write fails, for example on a full disk, it is retried on
// the next change.
func (r *Record) save() {
	b, err := json.Marshal(content{r.images})
	if err == nil {
		err = atomicfile.Write(r.path, b, 0o600)
	}
	r.saved = time.Now()
	if err != nil {
		r.log.Warn("cannot save which images were pulled for tasks", zap.Error(err))
	}
}

// fullName returns the fully qualified name of an image as an engine interprets it, dropping the tag if there
// is also a digest. It returns "" if the image is referred to by its ID.
func fullName(ref string) string {
	named, err := reference.ParseNormalizedNamed(ref)
	if err != nil {
		return ""
	}
	if d, ok := named.(reference.Digested); ok {
		return named.Name() + "@" + d.Digest().String()
	}
	return reference.TagNameOnly(named).String()
}

func hasName(i api.LocalImage, name string) bool {
	return slices.ContainsFunc(slices.Concat(i.Tags, i.Digests), func(ref string) bool { return fullName(ref) == name })
}

func repository(ref string) string {
	named, err := reference.ParseNormalizedNamed(ref)
	if err != nil {
		return ""
	}
	return named.Name()
}
