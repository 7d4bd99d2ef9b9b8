package releases

import (
	"testing"

	"shoal/internal/test/golden"
)

// TestFormats pins what a release stores of its stack.
func TestFormats(t *testing.T) {
	golden.Check(t, map[string]any{"state": new(State), "service": new(Service)})
}
