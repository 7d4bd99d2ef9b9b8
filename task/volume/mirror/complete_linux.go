package mirror

import (
	"os"
	"path/filepath"
)

// LooksComplete reports whether the folder dir has a tree with a version. Unlike Open and Check, it changes
// nothing, reads almost nothing, and may be called during a round.
func LooksComplete(dir string) bool {
	for _, name := range []string{indexName, dataName} {
		if _, err := os.Lstat(filepath.Join(dir, name)); err != nil {
			return false
		}
	}
	return true
}
