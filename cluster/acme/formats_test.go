package acme

import (
	"testing"

	"shoal/cluster/acme/dns01"
	"shoal/internal/test/golden"
)

func TestFormats(t *testing.T) {
	golden.Check(t, map[string]any{"orders": new(record), "dns-provider": new(dns01.Provider), "dns-record": new(dns01.Record)})
}
