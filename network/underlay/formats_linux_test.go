package underlay

import (
	"testing"

	"shoal/internal/test/golden"
)

// TestFormats: a daemon talks to the process that an earlier release has started.
func TestFormats(t *testing.T) {
	golden.Check(t, map[string]any{"request": new(request), "answer": new(answer)})
}
