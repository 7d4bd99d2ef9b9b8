package daemon

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/internal/datalayout"
)

// withFilesToKeep extends an error about damaged state. Such errors tell the user to move the data directory away, but
// that directory can also contain the data of applications.
func withFilesToKeep(err error, dataDir string) error {
	if !errdefs.IsDataLoss(err) {
		return err
	}
	var keep []string
	for _, name := range datalayout.Paths(datalayout.UserData) {
		dir := filepath.Join(dataDir, name)
		if entries, _ := os.ReadDir(dir); len(entries) > 0 { // A directory that does not exist has no entries.
			keep = append(keep, dir)
		}
	}
	if len(keep) == 0 {
		return err
	}
	return fmt.Errorf("%w. Containers may have written data to project files: move %s back before you start the daemon again",
		err, strings.Join(keep, " and "))
}
