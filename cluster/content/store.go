// Package content stores data on disk by its SHA-256 digest: project files, build contexts, upgrade files and images.
// It verifies the data when it is written and whenever it is read, and it never fills a disk. See DESIGN.md.
package content

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/atomicfile"
)

// Dir is the name of the directory that has a node's stores, in its data directory. A manager has one more store with
// this name in its Raft directory, because that store is encrypted with the key of the Raft log.
const Dir = "content"

// Options say how a store writes its blobs.
type Options struct {
	// Encoding is the form of the files. If it is nil, a file has the blob's data and its digest as the name.
	Encoding Encoding
	// IsCache skips fsync, for blobs that can be fetched again. A blob that a power failure damages is noticed when it is read.
	IsCache bool
	// Reserve returns how many bytes of a disk must stay free. The default is SmallReserve.
	Reserve func(diskSize uint64) uint64
}

// Store is a directory of blobs. Each blob belongs to a scope, such as a stack, and scopes share nothing. A scope must be a
// valid file name, unless the encoding is Sealed. A Store is safe for concurrent use.
type Store struct {
	dir     string
	options Options

	// collecting keeps Collect from removing a blob between its check of the blob's age and another caller's Touch or Put.
	collecting sync.RWMutex
	// downloads has a channel for each scope with a running Fetch, which is closed at its end.
	downloads sync.Map
}

// New returns a store in a directory, which is created when it is first needed.
func New(dir string, options Options) *Store {
	if options.Encoding == nil {
		options.Encoding = plain{}
	}
	if options.Reserve == nil {
		options.Reserve = SmallReserve
	}
	return &Store{dir: dir, options: options}
}

// ErrDamaged means that data does not have its digest or size.
var ErrDamaged = errdefs.ErrDataLoss.WithMessage("the data does not match its digest")

// ScopeDir returns the directory with the blobs of a scope.
func (s *Store) ScopeDir(scope string) string {
	return filepath.Join(s.dir, s.options.Encoding.fileName(scope, scope))
}

// Path returns the file of a blob. The digest must be valid.
func (s *Store) Path(scope, digest string) string {
	return filepath.Join(s.ScopeDir(scope), s.options.Encoding.fileName(scope, strings.TrimPrefix(digest, "sha256:")))
}

// partialPrefix begins the name of a file that is still being written.
const partialPrefix = "partial-"

// Put reads exactly the blob's size from r, and stores it. The blob exists only once it is complete and verified.
func (s *Store) Put(scope string, blob api.Blob, r io.Reader) error {
	if err := blob.Validate(blob.Size); err != nil {
		return errdefs.ErrInvalidArgument.WithMessage(err.Error())
	}
	if err := s.CheckSpace(blob.Size); err != nil {
		return err
	}
	f, err := s.createPartial(scope)
	if err != nil {
		return fmt.Errorf("store %s: %w", blob.Digest, err)
	}
	path := s.Path(scope, blob.Digest)
	if err = errors.Join(s.write(f, filepath.Base(path), blob, r), f.Close()); err == nil {
		err = s.commit(f.Name(), path)
	}
	if err != nil {
		_ = os.Remove(f.Name()) // If this fails, Collect removes the file.
		return fmt.Errorf("store %s: %w", blob.Digest, err)
	}
	return nil
}

// PutFrom is like Put, for data that a function writes.
func (s *Store) PutFrom(scope string, blob api.Blob, write func(*io.PipeWriter) error) error {
	r, w := io.Pipe()
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = w.CloseWithError(write(w)) // It always returns nil.
	}()
	err := errors.Join(s.Put(scope, blob, r), r.Close())
	<-done
	return err
}

func (s *Store) createPartial(scope string) (*os.File, error) {
	s.collecting.RLock()
	defer s.collecting.RUnlock()
	dir := s.ScopeDir(scope)
	if _, err := os.Stat(dir); err != nil {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return nil, err
		}
		if err := s.syncDirs(s.dir, filepath.Dir(s.dir)); err != nil {
			return nil, err
		}
	}
	return os.CreateTemp(dir, partialPrefix)
}

func (s *Store) write(f *os.File, name string, blob api.Blob, r io.Reader) error {
	encoded, err := s.options.Encoding.newWriter(f, name)
	if err != nil {
		return err
	}
	_, err = io.Copy(encoded, newVerifier(io.LimitReader(r, blob.Size), blob))
	if err := errors.Join(err, encoded.Close()); err != nil || s.options.IsCache {
		return err
	}
	return f.Sync()
}

func (s *Store) commit(partial, path string) error {
	s.collecting.RLock()
	defer s.collecting.RUnlock()
	if err := touch(partial); err != nil {
		return err
	}
	if err := os.Rename(partial, path); err != nil {
		return err
	}
	return s.syncDirs(filepath.Dir(path))
}

func (s *Store) syncDirs(dirs ...string) (err error) {
	if s.options.IsCache {
		return nil
	}
	for _, dir := range dirs {
		err = errors.Join(err, atomicfile.SyncDir(dir))
	}
	return err
}

func touch(path string) error {
	now := time.Now()
	return os.Chtimes(path, now, now)
}

// Has reports whether the store has a blob.
func (s *Store) Has(scope string, blob api.Blob) bool {
	info, err := os.Stat(s.Path(scope, blob.Digest))
	return err == nil && s.options.Encoding.mayHold(info.Size(), blob.Size)
}

// Touch returns those of the blobs that the store does not have, each once. It marks the others as used now, which
// protects them from Collect until something refers to them.
func (s *Store) Touch(scope string, blobs []api.Blob) (missing []api.Blob) {
	s.collecting.RLock()
	defer s.collecting.RUnlock()
	seen := map[api.Blob]bool{}
	for _, b := range blobs {
		if !seen[b] && (!s.Has(scope, b) || touch(s.Path(scope, b.Digest)) != nil) {
			missing = append(missing, b)
		}
		seen[b] = true
	}
	return missing
}

// Open returns the data of a blob, or errdefs.ErrNotFound. If the data is damaged, a read returns ErrDamaged instead of the
// last bytes, and the blob is removed, so that it can be stored again.
func (s *Store) Open(scope string, blob api.Blob) (io.ReadCloser, error) {
	path := s.Path(scope, blob.Digest)
	f, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, errdefs.ErrNotFound.WithMessage("the content store does not have " + blob.Digest)
	}
	if err != nil {
		return nil, err
	}
	decoded, err := s.options.Encoding.newReader(f, filepath.Base(path))
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return &blobReader{data: newVerifier(decoded, blob), decoded: decoded, file: f, digest: blob.Digest}, nil
}

// Copy writes the data of blobs to w, one after the other.
func (s *Store) Copy(w io.Writer, scope string, blobs ...api.Blob) error {
	for _, b := range blobs {
		r, err := s.Open(scope, b)
		if err != nil {
			return err
		}
		_, err = io.Copy(w, r)
		if err := errors.Join(err, r.Close()); err != nil {
			return err
		}
	}
	return nil
}

type blobReader struct {
	data    io.Reader
	decoded io.Closer
	file    *os.File
	digest  string
}

func (r *blobReader) Read(p []byte) (int, error) {
	n, err := r.data.Read(p)
	// An error of the disk says nothing about the data. Any other error comes from decoding or verifying it.
	if err == nil || errors.Is(err, io.EOF) || errors.As(err, new(*fs.PathError)) {
		return n, err
	}
	_ = os.Remove(r.file.Name()) // If this fails, the next reader gets the same error.
	return n, fmt.Errorf("read %s: %w", r.digest, ErrDamaged)
}

func (r *blobReader) Close() error { return errors.Join(r.decoded.Close(), r.file.Close()) }
