package nodenet

import (
	"testing"

	"shoal/cluster/clusterapi"
	"shoal/internal/test/golden"
)

func TestFormats(t *testing.T) {
	golden.Check(t, map[string]any{
		peersFile:      new(Saved),
		"register":     new(clusterapi.UnderlayNode),
		"registration": new(Registration),
	})
}
