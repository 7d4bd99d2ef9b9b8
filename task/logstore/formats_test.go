package logstore

import (
	"testing"

	"shoal/cluster/api"
	"shoal/internal/test/golden"
)

func TestFormats(t *testing.T) {
	golden.Check(t, map[string]any{"header": new(header), "service": new(serviceRecord), "limits": new(api.LogLimits)})
}
