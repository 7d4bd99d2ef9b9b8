package backup

import (
	"strings"
	"testing"

	"shoal/task/volume/tree/treetest"
)

func TestLongPathsAreSavedOrNamed(t *testing.T) {
	t.Parallel()
	r, src := open(t, newMemory(), testOptions), t.TempDir()
	long := treetest.LongPath(25, "file")
	treetest.WriteLong(t, src, "too-long/"+treetest.LongPath(170, "file"), "x")
	for _, content := range []string{"first", "second"} {
		treetest.WriteLong(t, src, long, content)
		s, stats, err := r.Backup(t.Context(), src, BackupOptions{})
		must(t, err)
		if len(stats.Warnings) != 1 || !strings.HasPrefix(stats.Warnings[0], `"too-long/`) {
			t.Errorf("warnings: %q", stats.Warnings)
		}
		dst := t.TempDir()
		_, _, err = r.Restore(t.Context(), s.ID, dst, ReadOptions{})
		must(t, err)
		treetest.HasLong(t, dst, long, content)
	}
}
