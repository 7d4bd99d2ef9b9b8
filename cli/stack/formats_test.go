package stack

import (
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/golden"
)

// TestFormats pins the fields that --format templates can use.
func TestFormats(t *testing.T) {
	golden.Check(t, map[string]any{
		"quotas": quotaTable(nil).Headers, "stacks": table(nil, nil, nil).Headers, "plan": new(planOutput), "outcome": new(outcome),
		"releases": historyTable(nil, nil, false).Headers, "deployments": deploymentsTable(nil, false).Headers, "variables": variableTable(nil).Headers,
	})
}
