//go:build linux

package daemon

import (
	"strings"
	"testing"

	"shoal/internal/test/golden"
)

func TestFormats(t *testing.T) {
	routes := map[string]string{}
	for _, e := range append((&manager{}).endpoints(nil, nil, nil, nil, nil, nil), workerEndpoints(nil, nil, nil, nil)...) {
		routes[e.Method+" "+strings.TrimSuffix(e.Pattern, "{rest...}")] = ""
	}
	golden.Check(t, map[string]any{"routes": routes}) // between nodes
}
