package backups

import (
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/golden"
)

// TestFormats pins the format in which a target stores the description of a backup or a moment.
func TestFormats(t *testing.T) {
	golden.Check(t, map[string]any{"backup": new(Backup), "moment-contents": new(momentContents)})
}
