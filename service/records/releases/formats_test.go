package releases

import (
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/golden"
)

// TestFormats pins the format in which a release stores the state of its stack.
func TestFormats(t *testing.T) {
	golden.Check(t, map[string]any{"state": new(State), "service": new(Service)})
}
