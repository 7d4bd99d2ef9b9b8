package collect

import (
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/golden"
)

func TestFormats(t *testing.T) {
	golden.Check(t, map[string]any{
		"echo-request": new(probeRequest),
		"echo":         new(probeReply),
		"echo-ports":   []int{probePortGossip, probePortTunnel, probePortWireGuard},
	})
}
