package console

import (
	"bytes"
	"fmt"
	"strings"
	"sync"

	"github.com/shoal-cluster/shoal/cluster/lib/visible"
)

// maxOutput limits the bytes that a capturedOutput keeps.
const maxOutput = 256 << 10

// capturedOutput collects the output messages of a running action or deployment. Other goroutines may read
// the output concurrently.
type capturedOutput struct {
	mu   sync.Mutex
	text bytes.Buffer
}

// addLine appends a message to the output, with control characters escaped as in the CLI. Output beyond
// maxOutput bytes is dropped.
func (s *capturedOutput) addLine(text string) {
	var line bytes.Buffer
	escaped := visible.NewWriter(&line)
	fmt.Fprintln(escaped, text)
	_ = escaped.Flush() // The error is ignored, because writing to an in-memory buffer cannot fail.
	s.mu.Lock()
	defer s.mu.Unlock()
	s.text.Write(line.Bytes()[:min(line.Len(), maxOutput-s.text.Len())])
}

func (s *capturedOutput) String() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return strings.TrimSpace(s.text.String())
}
