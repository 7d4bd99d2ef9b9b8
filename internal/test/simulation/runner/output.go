package runner

import (
	"bytes"
	"strings"
)

// keptOutput is enough for the stacks of all goroutines of a cluster.
const keptOutput = 16 << 20

// tailBuffer keeps at least the last keptOutput bytes, so that a loop that prints cannot use up the memory.
type tailBuffer struct {
	data []byte
}

func (b *tailBuffer) Write(data []byte) (int, error) {
	b.data = append(b.data, data...)
	if len(b.data) > 2*keptOutput {
		b.data = bytes.Clone(b.data[len(b.data)-keptOutput:])
	}
	return len(data), nil
}

// stripPlaybackHeaders removes the header that a faketime runtime puts before each write to standard output and
// standard error. The header consists of a marker, 8 bytes of time and 4 bytes of length.
func stripPlaybackHeaders(data []byte) string {
	const marker, afterMarker = "\x00\x00PB", 8 + 4
	var text strings.Builder
	for len(data) > 0 {
		before, after, _ := bytes.Cut(data, []byte(marker))
		text.Write(before)
		data = after[min(afterMarker, len(after)):]
	}
	return text.String()
}
