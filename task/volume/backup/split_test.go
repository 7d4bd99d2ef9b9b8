package backup

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"testing"
	"testing/iotest"

	"github.com/restic/chunker"
)

// Other boundaries than the library's would make a backup share no chunk with the backups of earlier releases.
func TestChunksAreThoseOfTheLibrary(t *testing.T) {
	const polynomial = chunker.Pol(0x3DA3358B4DC173)
	random := make([]byte, 9<<20)
	_, _ = rand.NewChaCha8([32]byte{1}).Read(random)
	for name, data := range map[string][]byte{
		"one byte":     random[:1],
		"the minimum":  random[:minChunk],
		"many chunks":  random,
		"zeros":        make([]byte, 3*minChunk+1),
		"the maximums": bytes.Repeat([]byte{1}, 2*maxChunk),
	} {
		library := chunker.New(bytes.NewReader(data), polynomial, chunker.WithBoundaries(minChunk, maxChunk), chunker.WithAverageBits(averageBits))
		reader := bufio.NewReaderSize(iotest.HalfReader(bytes.NewReader(data)), 2*minChunk)
		boundaries := newBoundaryFinder(polynomial)
		for {
			want, wantErr := library.Next(nil)
			got, err := readChunk(reader, boundaries, nil)
			if !errors.Is(err, wantErr) || !bytes.Equal(got, want.Data) {
				t.Fatalf("%s: got %d bytes and the error %v, want %d bytes and %v", name, len(got), err, want.Length, wantErr)
			}
			if errors.Is(err, io.EOF) {
				break
			}
		}
	}
}
