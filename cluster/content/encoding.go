package content

import (
	"errors"
	"io"

	"github.com/klauspost/compress/zstd"

	"github.com/shoal-cluster/shoal/cluster/seal"
)

// Encoding is the form in which a store writes its blobs.
type Encoding interface {
	// fileName returns the name on disk of a scope's directory, or of a digest in that scope.
	fileName(scope, name string) string
	// mayHold reports whether a file's size fits the size of a blob.
	mayHold(fileSize, blobSize int64) bool
	newWriter(file io.Writer, name string) (io.WriteCloser, error)
	newReader(file io.Reader, name string) (io.ReadCloser, error)
}

type plain struct{}

func (plain) fileName(_, name string) string        { return name }
func (plain) mayHold(fileSize, blobSize int64) bool { return fileSize == blobSize }

func (plain) newWriter(file io.Writer, _ string) (io.WriteCloser, error) {
	return unclosed{file}, nil
}

func (plain) newReader(file io.Reader, _ string) (io.ReadCloser, error) {
	return io.NopCloser(file), nil
}

type unclosed struct{ io.Writer }

func (unclosed) Close() error { return nil }

// Compressed returns the encoding that compresses blobs with zstd.
func Compressed() Encoding { return compressed{} }

type compressed struct{ plain }

func (compressed) mayHold(int64, int64) bool { return true }

func (compressed) newWriter(file io.Writer, _ string) (io.WriteCloser, error) {
	return zstd.NewWriter(file, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(1<<20))
}

func (compressed) newReader(file io.Reader, _ string) (io.ReadCloser, error) {
	decoder, err := zstd.NewReader(file, zstd.WithDecoderConcurrency(1))
	if err != nil {
		return nil, err
	}
	return decoder.IOReadCloser(), nil
}

// Sealed returns the encoding that encrypts blobs with a manager's data key. It hides the digests, too, because a
// digest would confirm a guess of a short file, such as a password.
func Sealed(key *seal.Key) Encoding { return sealed{key} }

type sealed struct{ key *seal.Key }

// chunkSize is the size of the parts of a blob that are encrypted separately, so that the blob need not fit into memory.
const chunkSize = 64 << 10

func (e sealed) fileName(scope, name string) string { return e.key.Fingerprint(scope + "\x00" + name) }

func (sealed) mayHold(fileSize, blobSize int64) bool {
	chunks := (blobSize + chunkSize - 1) / chunkSize
	return fileSize == blobSize+chunks*seal.Overhead
}

func (e sealed) newWriter(file io.Writer, name string) (io.WriteCloser, error) {
	place := seal.Place{Kind: seal.KindContent, Name: name}
	return &sealer{key: e.key, file: file, place: place, chunk: make([]byte, 0, chunkSize)}, nil
}

func (e sealed) newReader(file io.Reader, name string) (io.ReadCloser, error) {
	return io.NopCloser(&unsealer{key: e.key, file: file, place: seal.Place{Kind: seal.KindContent, Name: name}}), nil
}

type sealer struct {
	key           *seal.Key
	file          io.Writer
	place         seal.Place
	chunk, sealed []byte
}

func (s *sealer) Write(p []byte) (written int, err error) {
	for written < len(p) && err == nil {
		n := min(len(p)-written, chunkSize-len(s.chunk))
		s.chunk = append(s.chunk, p[written:written+n]...)
		written += n
		if len(s.chunk) == chunkSize {
			err = s.flush()
		}
	}
	return written, err
}

func (s *sealer) flush() error {
	s.sealed = s.key.AppendSeal(s.sealed[:0], s.place, s.chunk)
	s.chunk = s.chunk[:0]
	s.place.Index++
	_, err := s.file.Write(s.sealed)
	return err
}

func (s *sealer) Close() error {
	if len(s.chunk) == 0 {
		return nil
	}
	return s.flush()
}

// unsealer does not notice a missing last chunk. The check of the digest does.
type unsealer struct {
	key   *seal.Key
	file  io.Reader
	place seal.Place
	// sealed and plain are reused for each chunk. chunk is the unread end of plain.
	sealed, plain, chunk []byte
}

func (u *unsealer) Read(p []byte) (int, error) {
	if u.sealed == nil {
		u.sealed = make([]byte, chunkSize+seal.Overhead)
	}
	if len(u.chunk) == 0 {
		n, err := io.ReadFull(u.file, u.sealed)
		if err != nil && !errors.Is(err, io.ErrUnexpectedEOF) {
			return 0, err
		}
		if u.plain, err = u.key.AppendOpen(u.plain[:0], u.place, u.sealed[:n]); err != nil {
			return 0, err
		}
		u.chunk = u.plain
		u.place.Index++
	}
	n := copy(p, u.chunk)
	u.chunk = u.chunk[n:]
	return n, nil
}
