package store

import (
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/golden"
)

func TestFormats(t *testing.T) {
	golden.Check(t, map[string]any{
		"transaction":     new(Txn),
		"operations":      []Op{OpPut, OpDelete, OpCheck},
		"snapshot-header": new(snapshotHeader),
		"snapshot-line":   new(snapshotLine),
		"snapshot-format": snapshotFormat,
	})
}
