package daemon

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/wal"
)

func TestDamagedStateNamesTheFilesToKeep(t *testing.T) {
	dataDir := t.TempDir()
	damaged := &wal.DamagedError{Path: "log", Reason: io.ErrUnexpectedEOF}
	if got := withFilesToKeep(damaged, dataDir); got.Error() != damaged.Error() {
		t.Errorf("without project files, the error is %q", got)
	}

	volumes := filepath.Join(dataDir, "projects-volumes")
	if err := os.MkdirAll(filepath.Join(volumes, "shop_conf.files-1a2b3c4d"), 0o700); err != nil {
		t.Fatal(err)
	}
	if got := withFilesToKeep(damaged, dataDir); !errors.Is(got, damaged) || !strings.Contains(got.Error(), "move "+volumes+" back") {
		t.Errorf("with written files, the error is %q", got)
	}
	if got := withFilesToKeep(os.ErrPermission, dataDir); got.Error() != os.ErrPermission.Error() {
		t.Errorf("another error has become %q", got)
	}
}
