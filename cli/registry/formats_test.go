package registry

import (
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/golden"
)

// TestFormats pins the fields that --format templates can use.
func TestFormats(t *testing.T) {
	golden.Check(t, map[string]any{"registries": table(nil).Headers})
}
