package membership

import (
	"testing"

	"shoal/cluster/lib/release"
)

// Upgrades and install.sh rely on the format that a release declares.
func TestReleaseDeclaresTheDataFormat(t *testing.T) {
	if highest := max(dataFormat, underlayFormat); release.DataFormat != highest {
		t.Errorf("release.DataFormat is %d, but the daemon reads formats up to %d", release.DataFormat, highest)
	}
}
