package backup

import (
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/golden"
)

func TestFormats(t *testing.T) {
	golden.Check(t, map[string]any{"config": new(config), "secret": new(protected), "record": new(record), "link": new(link)})
}
