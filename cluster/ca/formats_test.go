package ca

import (
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/golden"
)

func TestFormats(t *testing.T) {
	golden.Check(t, map[string]any{
		"proof":   new(Proof),
		"claim":   new(Claim),
		"signed":  []string{proofContext, proofLabel, claimContext},
		"roles":   []Role{RoleManager, RoleWorker},
		"subject": Identity{"node", RoleManager, "cluster", 7}.subject().String(),
	})
}
