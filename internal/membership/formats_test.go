package membership

import (
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/golden"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
)

func TestFormats(t *testing.T) {
	golden.Check(t, map[string]any{
		"node.json":    new(Identity),
		"join-request": new(clusterapi.JoinRequest),
		"credentials":  new(clusterapi.NodeCredentials),
	})
}
