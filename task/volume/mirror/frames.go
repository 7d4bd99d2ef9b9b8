// Package mirror keeps a copy of a directory on another node, with one request and one
// answer: the copy sends its index, and the source answers with what differs.
// See DESIGN.md.
package mirror

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/zeebo/xxh3"

	"shoal/task/volume/tree"
)

// format begins every stream and file. A change of the frames needs a new one, except for
// fields at the end of a frameEnd, which earlier releases ignore and do not send.
const format = "shoal mirror 1"

// The kinds of frames, with their content. The values are stored and sent.
const (
	frameHello   = iota + 1 // format; in an answer, the checksum of the index that it builds on
	frameEntry              // entry and stamp; in the index on disk, also the copy's own stamp
	frameExtents            // more extents of the last entry
	frameRemove             // path
	frameFile               // path, size, and whether it starts empty; holes and data follow
	frameHole               // offset and length
	frameData               // extents; their bytes follow the frame
	frameEnd                // of an index: version, longest path; of an answer: digest of the tree, pause, whether it may be incomplete
	frameError              // why the sender gave up
	frameRename             // a path that the new tree lacks, and the new name of its file; a frameFile may follow
)

const (
	headerSize = 1 + 4 + 8 // kind, length, checksum
	maxFrame   = tree.MaxEntry + 1024
	// blockSize is the unit of change: two pages of PostgreSQL, or one of InnoDB.
	blockSize = 16 << 10
	maxData   = 32 * blockSize // after one frame
	// bufferSize is below maxData, so that most data of large files bypasses the buffer. It holds
	// many small files, as each read and write of a connection wakes several goroutines.
	bufferSize = 256 << 10
)

// checksum continues the checksum of the frames before, so that a lost or repeated frame
// is noticed, and the last checksum identifies a whole stream.
func checksum(before uint64, kind byte, body []byte) uint64 {
	return xxh3.HashSeed(body, before+uint64(kind))
}

// frameWriter writes frames. After an error, every later write and Flush return it.
type frameWriter struct {
	*bufio.Writer
	sum    uint64
	body   []byte // empty; to build the next frame in
	header [headerSize]byte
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
	_, _ = w.Write(w.header[:]) // see frameWriter
	_, _ = w.Write(body)
}

func appendUints(b []byte, numbers ...uint64) []byte {
	for _, n := range numbers {
		b = binary.AppendUvarint(b, n)
	}
	return b
}

// frameReader reads frames. Its Decoder has the body of the last one.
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
	if err == io.EOF { // every stream has a last frame
		return io.ErrUnexpectedEOF
	}
	return err
}

var errChecksum = errors.New("the data is damaged: a checksum does not match")

// next reads a frame and returns its kind. It also reports an error in decoding the last one.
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
	if r.sum = checksum(r.sum, kind, r.body); r.sum != binary.BigEndian.Uint64(r.header[5:]) {
		return 0, errChecksum
	}
	if kind == frameError {
		return 0, fmt.Errorf("the sender failed: %s", r.body)
	}
	r.Rest = r.body
	return kind, nil
}

// blocks reads and verifies the bytes of a frameData. They are valid until the next call.
func (r *frameReader) blocks() ([]tree.Extent, []byte, error) {
	extents := r.Extents()
	if r.Err != nil {
		return nil, nil, r.Err
	}
	span := tree.Ranges(extents)
	if len(span) != 1 || span[0].Length > maxData {
		return nil, nil, fmt.Errorf("data must come in one range of at most %d bytes", maxData)
	}
	r.data = slices.Grow(r.data[:0], int(span[0].Length))[:span[0].Length]
	if err := r.fill(r.data); err != nil {
		return nil, nil, err
	}
	for _, e := range extents {
		if tree.Sum(r.data[e.Offset-span[0].Offset:][:e.Length]) != e.Hash {
			return nil, nil, errChecksum
		}
	}
	return extents, r.data, nil
}
