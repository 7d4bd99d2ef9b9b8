package network

import (
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/golden"
)

// TestFormats pins the fields that --format templates can use.
func TestFormats(t *testing.T) {
	golden.Check(t, map[string]any{"networks": table(nil, false).Headers, "routes": routeTable(nil).Headers})
}
