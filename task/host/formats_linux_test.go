package host

import (
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/golden"
)

func TestFormats(t *testing.T) {
	dir := workDirOf("data")
	golden.Check(t, map[string]any{"job": new(job), "files": []string{dir.job(), dir.confirmed(), dir.staged()}})
}
