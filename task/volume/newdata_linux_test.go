package volume

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestExitedContainerNamesItsNewData(t *testing.T) {
	h := newHost(t)
	for i, step := range []struct {
		write func()
		want  []string
	}{
		{func() { must(t, os.Mkdir(filepath.Join(h.data("data"), "uploads"), 0o755)) }, nil},
		{func() { h.put("data", "half") }, []string{"data"}},
		{func() { must(t, os.WriteFile(filepath.Join(h.data("data"), "more"), nil, 0o600)) }, nil},
	} {
		must(t, h.start())
		step.write()
		if c, err := h.executor.Inspect(t.Context(), h.last); err != nil || !slices.Equal(c.NewData, step.want) {
			t.Errorf("container %d: %+v, %v", i, c, err)
		}
	}
}
