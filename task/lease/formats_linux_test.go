package lease

import (
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/golden"
)

func TestFormats(t *testing.T) {
	golden.Check(t, map[string]any{"lease": new(record), "names": []string{leaseSuffix, gateSuffix, lockFile}})
}
