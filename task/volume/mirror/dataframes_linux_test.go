package mirror

import (
	"bytes"
	"testing"

	"github.com/shoal-cluster/shoal/task/volume/tree"
	"github.com/shoal-cluster/shoal/task/volume/tree/treetest"
)

func TestOnlyAJournalGetsCompressedData(t *testing.T) {
	const size = 64 * blockSize
	p := newPair(t, t.TempDir(), t.TempDir())
	round := func(version string, content []byte) (streamBytes int) {
		t.Helper()
		p.write("table", content)
		answer := p.answer(SendOptions{})
		stats, err := p.accept(answer, version)
		must(t, err)
		p.has(version, treetest.Describe(t, p.src))
		if stats.Sent != size {
			t.Errorf("version %s: %d bytes count as sent, want %d", version, stats.Sent, size)
		}
		return len(answer)
	}
	if got := round("first", bytes.Repeat([]byte("row 1..."), size/8)); got < size {
		t.Errorf("a first transfer has %d bytes, but the space guard needs at least %d", got, size)
	}
	if got := round("rows", bytes.Repeat([]byte("row 2..."), size/8)); got > size/20 {
		t.Errorf("repeated rows take %d of %d bytes", got, size)
	}
	if got := round("random", treetest.Bytes(1, size)); got > size+size/100 {
		t.Errorf("random data has grown from %d to %d bytes", size, got)
	}
}

// An older replica ends its index with fewer fields.
func TestReplicaThatDoesNotAskGetsPlainData(t *testing.T) {
	const size = 4 * blockSize
	p := newPair(t, t.TempDir(), t.TempDir())
	p.write("zeros", make([]byte, size))
	var request, answer bytes.Buffer
	w := newFrameWriter(&request, 0)
	w.frame(frameEnd, appendUints(tree.AppendString(nil, ""), tree.MaxPath, flag(true)))
	must(t, w.Flush())
	_, err := Send(t.Context(), &answer, &request, p.src, SendOptions{})
	must(t, err)
	if !bytes.Contains(answer.Bytes(), make([]byte, size)) {
		t.Errorf("the response of %d bytes does not have the data as it is", answer.Len())
	}
}
