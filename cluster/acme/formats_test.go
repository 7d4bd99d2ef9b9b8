package acme

import (
	"testing"

	"github.com/shoal-cluster/shoal/cluster/acme/dns01"
	"github.com/shoal-cluster/shoal/internal/test/golden"
)

func TestFormats(t *testing.T) {
	golden.Check(t, map[string]any{"orders": new(record), "dns-provider": new(dns01.Provider), "dns-record": new(dns01.Record)})
}
