package seal

import (
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/golden"
)

func TestFormats(t *testing.T) {
	golden.Check(t, map[string]any{
		"data-key": new(content),
		"guarded":  new(checksummedContent),
		"places":   []string{KindEntry, KindValue, KindSnapshotHead, KindSnapshot, KindNodeKey, KindGossipKeys},
	})
}
