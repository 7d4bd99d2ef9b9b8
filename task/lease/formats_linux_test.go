package lease

import (
	"testing"

	"shoal/internal/test/golden"
)

func TestFormats(t *testing.T) {
	golden.Check(t, map[string]any{"lease": new(record), "names": []string{leaseSuffix, gateSuffix, lockFile}})
}
