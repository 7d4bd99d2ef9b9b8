package moments

import (
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/golden"
)

// TestFormats pins the format in which a target stores a moment.
func TestFormats(t *testing.T) {
	golden.Check(t, map[string]any{"moment": new(Moment)})
}
