package backup

import (
	"testing"

	"shoal/internal/test/golden"
)

func TestFormats(t *testing.T) {
	golden.Check(t, map[string]any{"config": new(config), "secret": new(protected), "record": new(record)})
}
