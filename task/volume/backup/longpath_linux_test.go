package backup

import (
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/task/volume/tree/treetest"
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

func TestLongPathsInPartialReads(t *testing.T) {
	if testing.Short() {
		t.Skip("restores trees with very long paths")
	}
	t.Parallel()
	store, src := newMemory(), t.TempDir()
	r := open(t, store, testOptions)
	whole, damaged := treetest.LongPath(160, "whole"), treetest.LongPath(160, "damaged")
	data := treetest.Bytes(1, 5<<20)
	treetest.WriteLong(t, src, whole, "whole")
	treetest.WriteLong(t, src, damaged, string(data))
	backUp(t, r, src)
	c, err := r.openSnapshot(t.Context(), Latest, ReadOptions{})
	must(t, err)
	for p, id := range c.fileExtents {
		if p.file.Path == damaged && p.extent.Offset == 0 {
			damageChunk(store, c.index, id)
			clear(data[:p.extent.Length])
		}
	}
	for _, read := range readers(t, r) {
		dst := t.TempDir()
		_, err := read(dst, ReadOptions{Partial: true})
		must(t, err)
		treetest.HasLong(t, dst, whole, "whole")
		treetest.HasLong(t, dst, damaged+DamagedSuffix, string(data))
	}
}
