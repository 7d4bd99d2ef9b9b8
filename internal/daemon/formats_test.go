//go:build linux

package daemon

import (
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/golden"
)

func TestFormats(t *testing.T) {
	routes := map[string]string{}
	for _, e := range append((&manager{}).endpoints(unusedWorkerEndpoints(), nil, nil), unusedWorkerEndpoints()...) {
		routes[e.Method+" "+strings.TrimSuffix(e.Pattern, "{rest...}")] = ""
	}
	golden.Check(t, map[string]any{"routes": routes}) // HTTP routes of the node-to-node API
}
