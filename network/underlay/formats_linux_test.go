package underlay

import (
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/golden"
)

// TestFormats checks that the request and response formats do not change, because a daemon must be able to
// talk to a helper process that an earlier release started.
func TestFormats(t *testing.T) {
	golden.Check(t, map[string]any{"request": new(request), "answer": new(answer)})
}
