package git

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/go-git/go-git/v5/plumbing"
)

// maxStore limits the disk space of one fetch. It has room for the largest commit, and for the
// deltas and trees that come with that commit.
const maxStore = 2 * maxBytes

// store keeps the objects of one fetch in a temporary file, without compression. No object has to
// fit into memory, and a delta can copy from any position of its base.
type store struct {
	file    *os.File
	out     *bufio.Writer // appends to file
	end     int64
	objects map[plumbing.Hash]object
}

// object is a part of the store's file.
type object struct {
	kind         plumbing.ObjectType
	offset, size int64
}

// newStore creates a store in dir. Its file has no name, so a crash leaves nothing behind.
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

// add stores the bytes that write produces. Unless they are a delta, it returns their hash, by
// which open finds them from now on.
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

// open returns the content of an object and its size. The reader returns io.EOF only if all that
// it has read matches the hash, so the caller must read to the end.
func (s *store) open(kind plumbing.ObjectType, hash plumbing.Hash) (io.Reader, int64, error) {
	o, ok := s.objects[hash]
	if !ok || o.kind != kind {
		return nil, 0, fmt.Errorf("the server did not send %s %s, or sent it damaged", kind, hash)
	}
	return &verifier{in: s.section(o), hasher: plumbing.NewHasher(kind, o.size), want: hash}, o.size, nil
}

// verifier compares the hash of an object when its end is read.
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
