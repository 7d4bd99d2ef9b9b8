package boltlog

import (
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/golden"
)

func TestFormats(t *testing.T) {
	golden.Check(t, map[string]any{
		"stamp":  new(stamp),
		"stable": new(stable),
		"names":  []string{logBucket, metaBucket, stampKey, stableKey, boundsKey},
		"bounds": bounds{1, 258}.encode(),
	})
}
