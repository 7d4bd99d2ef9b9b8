package membership

import (
	"os"
	"testing"

	"github.com/shoal-cluster/shoal/cluster"
	"github.com/shoal-cluster/shoal/cluster/lib/release"
)

// Upgrades and install.sh rely on the format that a release declares.
func TestReleaseDeclaresTheDataFormat(t *testing.T) {
	if highest := max(dataFormat, underlayFormat, convertedFormat); release.DataFormat != highest {
		t.Errorf("release.DataFormat is %d, but the daemon reads formats up to %d", release.DataFormat, highest)
	}
}

func TestOnlyManagersKeepTheFormatOfReleases(t *testing.T) {
	dir := t.TempDir()
	id := Identity{Format: convertedFormat}
	if got := id.format(dir); got != 1 {
		t.Errorf("a demoted manager has format %d", got)
	}
	if err := os.Mkdir(cluster.RaftDir(dir), 0o700); err != nil {
		t.Fatal(err)
	}
	if got := id.format(dir); got != convertedFormat {
		t.Errorf("a manager has format %d", got)
	}
}
