package node

import (
	"testing"

	"github.com/docker/docker/api/types/system"

	"github.com/shoal-cluster/shoal/cli/top"
	"github.com/shoal-cluster/shoal/internal/test/golden"
	"github.com/shoal-cluster/shoal/internal/usageview"
)

// TestFormats pins the fields that --format templates can use.
func TestFormats(t *testing.T) {
	golden.Check(t, map[string]any{
		"doctor": findingTable(nil).Headers, "nodes": table(nil, system.Info{}, nil, nil).Headers, "moves": moveTable(nil).Headers,
		"paths": paths{}.table(nil).Headers,
		"top":   top.Table(nil, usageview.Tasks, false).Headers,
	})
}
