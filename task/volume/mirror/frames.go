// Package mirror replicates a directory to another node. Each replication round consists of one request and
// one response: the replica sends its index, and the source responds with the differences. See DESIGN.md.
package mirror

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/zeebo/xxh3"

	"github.com/shoal-cluster/shoal/task/volume/tree"
)

// format is the format identifier at the start of every stream and file. Any change to the frames requires a
// new identifier. The exception is adding fields at the end of a frameEnd, because readers ignore
// the fields that they do not know. A replica asks for a new kind of frame with such a field.
const format = "shoal mirror 1"

// These are the frame types, each with a description of its content. The numeric values are stored on disk
// and sent over the network, so they must not change.
const (
	// the format identifier, and the checksum of the index on which a response is based, or which was omitted
	frameHello = iota + 1
	// a file entry and its stamp (change-detection metadata); in the index on disk, also the stamp of the
	// replica's own file
	frameEntry
	frameExtents // additional extents of the preceding file entry
	frameRemove  // the path to remove
	frameFile    // a file's path and size, and whether the file starts empty; followed by hole and data frames
	frameHole    // the offset and length of a hole in a sparse file
	frameData    // a list of file extents, whose data follows the frame
	// at the end of an index: the version, the longest path, whether the node knows tree.Totals.Sum, and whether it asks for
	// frameCompressed; at the end of a response:
	// the digest of the directory tree, the pause duration, whether the data may be incomplete, and whether the digest is that sum
	frameEnd
	frameError // the error that made the sender abort
	// a path that no longer exists in the new directory tree, and the new name of that file; a frameFile may follow
	frameRename
	frameCompressed // a list of file extents, and their data as one block of MinLZ
)

const (
	headerSize = 1 + 4 + 8 // sizes in bytes of the frame type, the length and the checksum
	maxFrame   = tree.MaxEntry + 1024
	// blockSize is the granularity at which changes are detected and sent. It equals two PostgreSQL pages or
	// one InnoDB page.
	blockSize = 16 << 10
	maxData   = 32 * blockSize // maximum number of data bytes that follow one frame
	// bufferSize is smaller than maxData, so that most data of large files bypasses the buffer. The buffer is
	// still large enough for many small files, because each read or write on a connection wakes several
	// goroutines.
	bufferSize = 256 << 10
)

// checksum computes a frame's checksum, chained to the checksum of the preceding frames. Chaining detects
// lost or repeated frames, and lets the last checksum identify the whole stream.
func checksum(before uint64, kind byte, body []byte) uint64 {
	return xxh3.HashSeed(body, before+uint64(kind))
}

// frameWriter writes frames. After a write error, all later writes and Flush return the same error.
type frameWriter struct {
	*bufio.Writer
	sum    uint64
	body   []byte // empty, reusable buffer in which the next frame is built
	header [headerSize]byte
	// compressed is the reusable buffer of compressedBlocks.
	compressed []byte
}

func newFrameWriter(w io.Writer, base uint64) *frameWriter {
	f := &frameWriter{Writer: bufio.NewWriterSize(w, bufferSize)}
	f.frame(frameHello, appendUints(tree.AppendString(nil, format), base))
	return f
}

func (w *frameWriter) frame(kind byte, body []byte) {
	w.sum, w.body, w.header[0] = checksum(w.sum, kind, body), body[:0], kind
	binary.BigEndian.PutUint32(w.header[1:], uint32(len(body)))
	binary.BigEndian.PutUint64(w.header[5:], w.sum)
	_, _ = w.Write(w.header[:]) // write errors are reported later by Flush; see frameWriter
	_, _ = w.Write(body)
}

func appendUints(b []byte, numbers ...uint64) []byte {
	for _, n := range numbers {
		b = binary.AppendUvarint(b, n)
	}
	return b
}

func flag(isSet bool) uint64 {
	if isSet {
		return 1
	}
	return 0
}

// optionalFlag reads a flag that a stored journal may not have.
func (r *frameReader) optionalFlag() bool { return len(r.Rest) > 0 && r.number() == 1 }

// frameReader reads frames. The embedded Decoder holds the body of the most recently read frame.
type frameReader struct {
	tree.Decoder
	in         *bufio.Reader
	base, sum  uint64
	body, data []byte
	header     [headerSize]byte
}

func newFrameReader(in io.Reader) (*frameReader, error) {
	r := &frameReader{in: bufio.NewReaderSize(in, bufferSize)}
	kind, err := r.next()
	if err != nil {
		return nil, err
	}
	if got := r.String("the format's length", 100); kind != frameHello || got != format {
		return nil, fmt.Errorf("the format is %q, but this release knows only %q", got, format)
	}
	r.base = r.number()
	return r, r.Err
}

func (r *frameReader) number() uint64 { return r.Uint("a number", 1<<64-1) }

func (r *frameReader) fill(b []byte) error {
	_, err := io.ReadFull(r.in, b)
	if err == io.EOF { // EOF is always unexpected here, because every stream ends with an explicit final frame
		return io.ErrUnexpectedEOF
	}
	return err
}

var errChecksum = errors.New("the data is damaged: a checksum does not match")

// next reads the next frame and returns its type. It also returns any error that occurred while the previous
// frame was decoded.
func (r *frameReader) next() (byte, error) {
	if r.Err != nil {
		return 0, r.Err
	}
	if err := r.fill(r.header[:]); err != nil {
		return 0, err
	}
	kind, size := r.header[0], binary.BigEndian.Uint32(r.header[1:])
	if size > maxFrame {
		return 0, fmt.Errorf("the data is damaged: a frame has %d bytes", size)
	}
	r.body = slices.Grow(r.body[:0], int(size))[:size]
	if err := r.fill(r.body); err != nil {
		return 0, err
	}
	r.sum = checksum(r.sum, kind, r.body)
	if r.sum != binary.BigEndian.Uint64(r.header[5:]) {
		return 0, errChecksum
	}
	if kind == frameError {
		return 0, fmt.Errorf("the sender failed: %s", r.body)
	}
	r.Rest = r.body
	return kind, nil
}
