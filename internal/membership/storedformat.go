package membership

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
)

// StoredFormat returns the format of a node's data directory, which a later release may have written.
func StoredFormat(dir string) (int, error) {
	var id struct{ Format int }
	raw, err := os.ReadFile(filepath.Join(dir, identityFile))
	if err == nil {
		err = json.Unmarshal(raw, &id)
	}
	if err != nil {
		return 0, fmt.Errorf("read the data format: %w", err)
	}
	return max(id.Format, 1), nil
}
