package logstore

import (
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/golden"
)

func TestFormats(t *testing.T) {
	golden.Check(t, map[string]any{"header": new(header), "service": new(serviceRecord), "limits": new(api.LogLimits)})
}
