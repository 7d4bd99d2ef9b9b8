package backup

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/internal/test/testenv"
	"github.com/shoal-cluster/shoal/task/volume/target"
	"github.com/shoal-cluster/shoal/task/volume/tree/treetest"
)

var recordFormat = flag.Bool("record-format", false, "add a repository of the current format to testdata")

// TestEarlierFormats restores the repositories in testdata, which must never change. Each is restored once as
// it is, and once without its index, so that the tables in the packs are read.
func TestEarlierFormats(t *testing.T) {
	testenv.Need(t, testenv.Root)
	if *recordFormat {
		writeGolden(t, fmt.Sprint("testdata/format", format))
	}
	for version := 1; version <= format; version++ {
		golden := fmt.Sprint("testdata/format", version)
		want, err := os.ReadFile(golden + "/files.txt")
		must(t, err)
		for _, without := range []string{lockFolder, indexFolder} {
			copied, dir := t.TempDir(), t.TempDir()
			must(t, os.CopyFS(copied, os.DirFS(golden)), os.RemoveAll(filepath.Join(copied, "db", without)))
			r := openDirectory(t, copied)
			s, stats, err := r.Restore(t.Context(), Latest, dir, ReadOptions{})
			if err != nil || s.Node != "n1" || s.Labels["a"] != "b" || s.Time.IsZero() || s.Files == 0 || s.Bytes == 0 || s.Added == 0 || len(stats.Warnings) > 0 {
				t.Fatalf("%s: %+v, %+v, %v", golden, s, stats, err)
			}
			treetest.Same(t, dir, strings.Split(strings.TrimSpace(string(want)), "\n"))
			backUp(t, r, dir)
			verifyAll(t, r)
		}
	}
}

func openDirectory(t testing.TB, dir string) *Repository {
	dir, err := filepath.Abs(dir)
	must(t, err)
	store, err := target.Open(t.Context(), target.Config{URL: dir})
	must(t, err)
	t.Cleanup(func() { store.Close() })
	return open(t, store, testOptions)
}

func writeGolden(t *testing.T, golden string) {
	dir := t.TempDir()
	write(t, dir, "dir/large", bytes.Repeat([]byte("large\n"), 1<<19))
	write(t, dir, "sparse\xff", []byte("data"))
	write(t, dir, "empty", nil)
	must(t, os.Mkdir(golden, 0o755), os.Truncate(dir+"/sparse\xff", 1<<20),
		os.Link(dir+"/empty", dir+"/link"), os.Symlink("dir/large", dir+"/symlink"),
		unix.Mkfifo(dir+"/fifo", 0o600), unix.Mknod(dir+"/device", unix.S_IFCHR|0o600, int(unix.Mkdev(240, 9))),
		os.Chown(dir+"/dir", 70, 71), unix.Chmod(dir+"/dir", 0o2750), unix.Setxattr(dir+"/dir", "trusted.a", []byte("b"), 0))
	_, _, err := openDirectory(t, golden).Backup(t.Context(), dir, BackupOptions{Node: "n1", Labels: map[string]string{"a": "b"}})
	must(t, err)
	write(t, golden, "files.txt", []byte(strings.Join(treetest.Describe(t, dir), "\n")+"\n"))
}
