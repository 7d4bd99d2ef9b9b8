package images

import (
	"archive/tar"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/containerd/errdefs"
)

// keepFor is how long an exported image is cached after its last use. Nodes that are updated one after the
// other can then share one export, which matters because the engine needs a second or more to create each
// archive.
const keepFor = time.Minute

// exports caches the blobs of images that other nodes are downloading. The blobs are stored in unlinked
// temporary files, so the kernel frees them when the process exits for any reason.
type exports struct {
	dir  string
	save func(ctx context.Context, id string) (io.ReadCloser, error)

	mu   sync.Mutex
	open map[string]*export // by image ID
}

type export struct {
	reading chan struct{} // a lock that is held while the engine's archive of the image is being read
	users   int           // users and unused are guarded by exports.mu
	unused  *time.Timer

	mu    sync.Mutex
	files map[string]*exported // by digest
	whole bool                 // the files map contains every blob of the image
}

type exported struct {
	Blob
	*os.File
}

func newExports(dir string, save func(context.Context, string) (io.ReadCloser, error)) *exports {
	return &exports{dir: dir, save: save, open: map[string]*export{}}
}

// get returns the blobs of an image that are listed in want, or all blobs if want is empty. The blobs can be
// read until the caller calls done.
func (e *exports) get(ctx context.Context, id string, want []string) (blobs []Blob, done func(), err error) {
	x := e.enter(id)
	done = func() { e.leave(id, x) }
	if blobs, err = x.get(ctx, want, func() error { return e.read(ctx, id, x, want) }); err != nil {
		done()
		return nil, nil, err
	}
	return blobs, done, nil
}

func (e *exports) enter(id string) *export {
	e.mu.Lock()
	defer e.mu.Unlock()
	x := e.open[id]
	if x == nil {
		x = &export{reading: make(chan struct{}, 1), files: map[string]*exported{}}
		e.open[id] = x
	}
	if x.users++; x.unused != nil {
		x.unused.Stop()
	}
	return x
}

func (e *exports) leave(id string, x *export) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if x.users--; x.users == 0 {
		x.unused = time.AfterFunc(keepFor, func() { e.expire(id, x) })
	}
}

func (e *exports) expire(id string, x *export) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if x.users > 0 || e.open[id] != x {
		return
	}
	delete(e.open, id)
	for _, f := range x.files {
		_ = f.Close()
	}
}

// get returns the wanted blobs of an exported image, and first calls read if any blob is missing.
func (x *export) get(ctx context.Context, want []string, read func() error) ([]Blob, error) {
	if blobs, missing := x.have(want); missing == "" {
		return blobs, nil
	}
	select {
	case x.reading <- struct{}{}:
		defer func() { <-x.reading }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if blobs, missing := x.have(want); missing == "" { // a concurrent request from another node has already exported these blobs
		return blobs, nil
	}
	if err := read(); err != nil {
		return nil, err
	}
	blobs, missing := x.have(want)
	if missing != "" {
		return nil, errdefs.ErrNotFound.WithMessage("the image has no part " + missing)
	}
	return blobs, nil
}

// have returns the wanted blobs if all of them have been exported. Otherwise it returns the digest of a missing blob.
func (x *export) have(want []string) (blobs []Blob, missing string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if len(want) == 0 {
		if !x.whole {
			return nil, "yet"
		}
		for _, f := range x.files {
			blobs = append(blobs, f.Blob)
		}
		slices.SortFunc(blobs, func(a, b Blob) int { return cmp.Compare(a.Digest, b.Digest) })
		return blobs, ""
	}
	for _, digest := range want {
		f := x.files[digest]
		if f == nil {
			return nil, digest
		}
		blobs = append(blobs, f.Blob)
	}
	return blobs, ""
}

// read exports an image from the engine as a tar archive and stores the wanted blobs from that archive.
func (e *exports) read(ctx context.Context, id string, x *export, want []string) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	archive, err := e.save(ctx, id)
	if err != nil {
		return err
	}
	defer archive.Close()
	for r := tar.NewReader(archive); ; {
		if _, missing := x.have(want); missing == "" {
			return nil // all wanted blobs are stored, so skip the rest of the archive
		}
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return fmt.Errorf("read the engine's archive of image %s: %w", id, err)
		}
		// Docker 25 and later name the blobs in an archive by their digests. In older archives, a layer can
		// be identified only by hashing its content.
		named := digestIn(h.Name)
		if h.Typeflag != tar.TypeReg || named == "" && len(want) == 0 || named != "" && !x.lacks(named, want) {
			continue
		}
		f, err := e.keep(r)
		if err != nil {
			return fmt.Errorf("export image %s: %w", id, err)
		}
		if !x.lacks(f.Digest, want) {
			_ = f.Close()
			continue
		}
		x.mu.Lock()
		x.files[f.Digest] = f
		x.mu.Unlock()
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	x.whole = x.whole || len(want) == 0
	return nil
}

// lacks reports whether a blob is wanted and has not been exported yet.
func (x *export) lacks(digest string, want []string) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.files[digest] == nil && (len(want) == 0 || slices.Contains(want, digest))
}

// keep writes a blob to an unlinked temporary file.
func (e *exports) keep(r io.Reader) (*exported, error) {
	f, err := os.CreateTemp(e.dir, "image-")
	if err != nil {
		return nil, err
	}
	hash := sha256.New()
	err = os.Remove(f.Name())
	var n int64
	if err == nil {
		n, err = io.Copy(io.MultiWriter(f, hash), r)
	}
	if err != nil {
		_ = f.Close()
		return nil, err
	}
	return &exported{Blob{"sha256:" + hex.EncodeToString(hash.Sum(nil)), n, func(w io.Writer, from int64) error {
		_, err := io.Copy(w, io.NewSectionReader(f, from, n-from))
		return err
	}}, f}, nil
}

// digestIn extracts the digest from the name of a file in an image archive. It returns "" if the name
// contains no digest.
func digestIn(name string) string {
	dir, file := path.Split(path.Clean(name))
	if dir != blobsDir || !isDigest("sha256:"+file) {
		return ""
	}
	return "sha256:" + file
}

// blobsDir is the directory in an image archive that contains the blobs.
const blobsDir = "blobs/sha256/"

// isDigest reports whether a text is a complete SHA-256 digest, as image IDs are.
func isDigest(s string) bool {
	text, ok := strings.CutPrefix(s, "sha256:")
	_, err := hex.DecodeString(text)
	return ok && err == nil && len(text) == 2*sha256.Size
}
