package git

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/go-git/go-git/v5/plumbing"
)

// maxStore limits the disk space that one git fetch may use. It is enough for the largest allowed commit,
// plus the deltas and trees that come with that commit.
const maxStore = 2 * maxBytes

// store keeps the git objects of one fetch uncompressed in a temporary file. This way no object has to fit
// into memory, and a delta can copy from any position of its base object.
type store struct {
	file    *os.File
	out     *bufio.Writer // appends to file
	end     int64
	objects map[plumbing.Hash]object
}

// object is the type and location of a git object in the store's file.
type object struct {
	kind         plumbing.ObjectType
	offset, size int64
}

// newStore creates a git object store in dir. The store's file is unlinked immediately, so a crash leaves
// nothing behind.
func newStore(dir string) (*store, error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	file, err := os.CreateTemp(dir, "objects")
	if err != nil {
		return nil, err
	}
	if err := os.Remove(file.Name()); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return &store{file: file, out: bufio.NewWriterSize(file, 64<<10), objects: map[plumbing.Hash]object{}}, nil
}

func (s *store) Close() error { return s.file.Close() }

// add stores the git object that write produces. Unless the object is a delta, add returns its hash, which
// can then be passed to open.
func (s *store) add(kind plumbing.ObjectType, size int64, write func(io.Writer) error) (object, plumbing.Hash, error) {
	if size < 0 || size > maxStore-s.end {
		return object{}, plumbing.ZeroHash, errTooLarge
	}
	hasher := plumbing.NewHasher(kind, size)
	if err := write(io.MultiWriter(s.out, hasher)); err != nil {
		return object{}, plumbing.ZeroHash, err
	}
	if err := s.out.Flush(); err != nil {
		return object{}, plumbing.ZeroHash, err
	}
	o := object{kind: kind, offset: s.end, size: size}
	s.end += size
	if kind.IsDelta() {
		return o, plumbing.ZeroHash, nil
	}
	hash := hasher.Sum()
	s.objects[hash] = o
	return o, hash, nil
}

func (s *store) section(o object) *io.SectionReader {
	return io.NewSectionReader(s.file, o.offset, o.size)
}

// open returns the content of a git object and its size. The hash is only verified at the end of the content,
// so the caller must read until io.EOF.
func (s *store) open(kind plumbing.ObjectType, hash plumbing.Hash) (io.Reader, int64, error) {
	o, ok := s.objects[hash]
	if !ok || o.kind != kind {
		return nil, 0, fmt.Errorf("the git server did not send %s %s, or sent a damaged copy", kind, hash)
	}
	return &verifier{in: s.section(o), hasher: plumbing.NewHasher(kind, o.size), want: hash}, o.size, nil
}

// verifier is a reader that verifies a git object's hash when it reaches the end of the object.
type verifier struct {
	in     io.Reader
	hasher plumbing.Hasher
	want   plumbing.Hash
}

func (v *verifier) Read(p []byte) (int, error) {
	n, err := v.in.Read(p)
	_, _ = v.hasher.Write(p[:n]) // hashes never fail
	if err != io.EOF {
		return n, err
	}
	if got := v.hasher.Sum(); got != v.want {
		return n, fmt.Errorf("object %s is damaged: its content has the hash %s", v.want, got)
	}
	return n, io.EOF
}
