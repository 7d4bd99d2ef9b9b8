//go:build linux

package netkit

import (
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/testenv"
)

// TestFeatures checks that no kernel feature is reported as missing on a kernel that passes the other network tests.
func TestFeatures(t *testing.T) {
	testenv.Need(t, testenv.Root)
	missing, err := MissingFeatures()
	if err != nil || len(missing) != 0 {
		t.Errorf("missing: %v, %v", missing, err)
	}
}
