package node

import (
	"testing"

	"github.com/docker/docker/api/types/system"

	"shoal/cli/top"
	"shoal/internal/test/golden"
	"shoal/internal/usageview"
)

// TestFormats pins the fields that --format templates can use.
func TestFormats(t *testing.T) {
	golden.Check(t, map[string]any{
		"doctor": findingTable(nil).Headers, "nodes": table(nil, system.Info{}, nil, nil).Headers, "moves": moveTable(nil).Headers,
		"paths": paths{}.table(nil).Headers,
		"top":   top.Table(nil, usageview.Tasks, false).Headers,
	})
}
