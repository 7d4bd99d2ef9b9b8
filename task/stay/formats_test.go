package stay

import (
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/golden"
)

func TestFormats(t *testing.T) {
	golden.Check(t, map[string]any{"record": new(record), "question": new(Question), "answer": new(Answer)})
}
