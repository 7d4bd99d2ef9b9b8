package images

import (
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/golden"
)

// TestFormats pins the formats of the messages that nodes exchange.
func TestFormats(t *testing.T) {
	golden.Check(t, map[string]any{
		"wanted": new(Wanted), "permission": new(Permission), "request": new(Request), "contents": new(contents),
		"stored-image": new(storedImage),
	})
}
