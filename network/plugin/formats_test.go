//go:build linux

package plugin

import (
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/golden"
)

func TestFormats(t *testing.T) {
	golden.Check(t, map[string]any{
		"plugin.json": new(content),
		"attach":      new(Place),
		"name":        new(NamedPlace),
		"options":     []string{Driver, OptionNetworkID, OptionInternal, OptionEncrypted},
	})
}
