package access

import (
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/golden"
)

// TestFormats compares the fields that --format templates can use with a golden file, to detect accidental changes.
func TestFormats(t *testing.T) {
	golden.Check(t, map[string]any{
		"audit": auditTable(nil).Headers, "policies": policyTable(nil).Headers, "policy-problems": problemTable(nil).Headers,
	})
}
