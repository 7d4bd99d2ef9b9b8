package session

import (
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/golden"
)

func TestFormats(t *testing.T) {
	golden.Check(t, map[string]any{
		"from-leader":      new(leaderFrame),
		"from-node":        new(nodeFrame),
		"call-status":      new(callStatus),
		"candidate":        new(candidate),
		"identity-request": new(IdentityRequest),
		"identity-answer":  new(IdentityAnswer),
		"identity-names":   []string{PathIdentity, candidateHeader, holderHeader},
		"names":            []string{PathSession, PathCall, LeaderHeader, errorTrailer},
	})
}
