package nodenet

import (
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/golden"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
)

func TestFormats(t *testing.T) {
	golden.Check(t, map[string]any{
		peersFile:      new(Saved),
		"register":     new(clusterapi.UnderlayNode),
		"registration": new(Registration),
	})
}
