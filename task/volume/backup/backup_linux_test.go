package backup

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
	"pgregory.net/rapid"

	"github.com/shoal-cluster/shoal/internal/test/backupservers"
	"github.com/shoal-cluster/shoal/internal/test/testenv"
	"github.com/shoal-cluster/shoal/task/volume/target"
	"github.com/shoal-cluster/shoal/task/volume/tree/treetest"
)

// TestSnapshotIsTheTreeDuringThePause changes files of all kinds before, during and after the pause of the
// writers. The backup must match the tree during the pause.
func TestSnapshotIsTheTreeDuringThePause(t *testing.T) {
	t.Parallel()
	store, base := newMemory(), treetest.Tmpfs(t, "64m")
	empty := open(t, store, testOptions)
	rapid.Check(t, func(t *rapid.T) {
		r, src, dst := empty.on(store.clone()), base+"/src", base+"/dst"
		must(t, os.RemoveAll(src), os.Mkdir(src, 0o755))
		for range 3 {
			var want []string
			treetest.Mutate(t, src)
			s, _, err := r.Backup(t.Context(), src, BackupOptions{SpoolDir: base, Pause: func(context.Context) (func() error, error) {
				treetest.Mutate(t, src)
				want = treetest.Describe(t, src)
				return func() error { treetest.Mutate(t, src); return nil }, nil
			}})
			must(t, err, os.RemoveAll(dst), os.Mkdir(dst, 0o700))
			must(t, r.Confirm(t.Context())) // the random changes may have emptied the tree
			_, pruneErr := r.Prune(t.Context(), 1)
			_, _, err = r.Restore(t.Context(), s.ID, dst, ReadOptions{})
			must(t, pruneErr, err)
			treetest.Same(t, dst, want)
		}
	})
}

func TestRealTargets(t *testing.T) {
	if testing.Short() {
		t.Skip("starts servers for the backup targets")
	}
	t.Parallel()
	for name, config := range map[string]target.Config{
		"directory": {URL: t.TempDir()},
		"ssh":       backupservers.SSH(t, "127.0.0.1:0").Config,
		"s3":        backupservers.S3(t, "127.0.0.1:0"),
	} {
		t.Run(name, func(t *testing.T) {
			store, err := target.Open(t.Context(), config)
			must(t, err)
			defer store.Close()
			dir, o := t.TempDir(), testOptions
			o.packSize = 1 << 20
			r := open(t, store, o)
			for seed := range byte(2) {
				write(t, dir, "a/data", treetest.Bytes(seed, 3<<20))
				backUp(t, r, dir)
			}
			if done, err := r.Prune(t.Context(), 1); err != nil || len(done.Snapshots) != 1 || done.Freed < 3<<20 {
				t.Errorf("%+v, %v", done, err)
			}
			restores(t, open(t, store, o), Latest, dir)
		})
	}
}

func TestOnlyChangesAreSent(t *testing.T) {
	if testing.Short() {
		t.Skip("backs up 64 MiB several times")
	}
	t.Parallel()
	r, dir, data := open(t, newMemory(), testOptions), t.TempDir(), treetest.Bytes(1, 32<<20)
	for _, step := range []struct {
		what, name string
		data       []byte
		limit      int64
	}{
		{"first backup", "a", data, 33 << 20},
		{"copy", "b", data, 64 << 10},
		{"insertion", "a", slices.Concat(data[:9<<20], []byte("new"), data[9<<20:]), 4 * maxChunk},
		{"overwrite", "b", slices.Concat(data[:20<<20], []byte("new"), data[20<<20+3:]), maxChunk + 64<<10},
		{"compressible file", "c", bytes.Repeat([]byte("text "), 1<<20), 64 << 10},
	} {
		write(t, dir, step.name, step.data)
		if s, _ := backUp(t, r, dir); s.Added > step.limit {
			t.Errorf("%s: sent %d bytes", step.what, s.Added)
		}
	}
	restores(t, r, Latest, dir)
}

func TestUnchangedFilesAreNotRead(t *testing.T) {
	r, dir := open(t, newMemory(), testOptions), t.TempDir()
	var st unix.Statfs_t
	must(t, unix.Statfs(dir, &st))
	testenv.Need(t, testenv.Variant("a temporary directory on ext4", st.Type == unix.EXT4_SUPER_MAGIC))
	write(t, dir, "a", []byte("data"))
	events, err := unix.InotifyInit1(unix.IN_NONBLOCK)
	must(t, err)
	defer unix.Close(events)
	_, err = unix.InotifyAddWatch(events, dir+"/a", unix.IN_ACCESS)
	must(t, err)
	// A file is read again until a backup finds it older than a tick of the kernel's clock.
	for range 1000 {
		backUp(t, r, dir)
		if _, err := unix.Read(events, make([]byte, 4096)); err == unix.EAGAIN {
			return
		}
	}
	t.Error("every backup reads the file")
}

func TestManySmallFilesAndHoles(t *testing.T) {
	if testing.Short() {
		t.Skip("backs up and restores 2,000 files")
	}
	t.Parallel()
	store, dir, to := newMemory(), t.TempDir(), t.TempDir()
	for i := range 2000 {
		write(t, dir, fmt.Sprint(i%10, "/secret-name-", i), fmt.Append(nil, "secret content ", i))
	}
	must(t, os.Truncate(dir+"/0/secret-name-0", 1<<40))
	r := open(t, store, testOptions)
	s, _, err := r.Backup(t.Context(), dir, BackupOptions{Node: "n1", Labels: map[string]string{"a": "secret"}})
	if err != nil || s.Files != 2010 || s.Bytes > 1<<20 || len(store.objects) != 4 {
		t.Fatalf("%+v in %d objects, %v", s, len(store.objects), err)
	}
	for name, o := range store.objects {
		if bytes.Contains(o.data, []byte("secret")) {
			t.Errorf("%s is not encrypted", name)
		}
	}
	var progress Stats
	counted := &hooked{Store: store, hook: func(_ int, _ string, do func() error) error { return do() }}
	got, stats, err := r.on(counted).Restore(t.Context(), s.ID, to, ReadOptions{Progress: func(s Stats) { progress = s }})
	if err != nil || fmt.Sprint(got) != fmt.Sprint(s) || stats.Processed != s.Bytes || progress.Total != s.Bytes || counted.count.Load() > 15 {
		t.Fatalf("%+v, %+v with %d requests, %v", got, stats, counted.count.Load(), err)
	}
	info, err := os.Stat(filepath.Join(to, "0/secret-name-0"))
	if err != nil || info.Size() != 1<<40 || info.Sys().(*syscall.Stat_t).Blocks > 128 {
		t.Errorf("sparse file: %+v, %v", info, err)
	}
}

func TestRestoreErrors(t *testing.T) {
	r, dir := open(t, newMemory(), testOptions), t.TempDir()
	restore := func(id, to string) error { _, _, err := r.Restore(t.Context(), id, to, ReadOptions{}); return err }
	fails(t, restore(Latest, dir), ErrNoSnapshot, "has finished yet")
	write(t, dir, "a", treetest.Bytes(1, 1<<20))
	backUp(t, r, dir)
	fails(t, restore("../"+configName, t.TempDir()), ErrNoSnapshot, configName)
	fails(t, restore("7-00000000", t.TempDir()), ErrNoSnapshot, "7-00000000")
	fails(t, restore(Latest, dir), nil, "restore into an empty directory")
	fails(t, restore(Latest, treetest.Tmpfs(t, "512k")), unix.ENOSPC, "/a")
}

func TestFullTarget(t *testing.T) {
	store, err := target.Open(t.Context(), target.Config{URL: treetest.Tmpfs(t, "3m")})
	must(t, err)
	defer store.Close()
	r, dir, large := open(t, store, testOptions), t.TempDir(), t.TempDir()
	write(t, dir, "a", treetest.Bytes(1, 1<<20))
	write(t, large, "a", treetest.Bytes(2, 3<<20))
	backUp(t, r, dir)
	_, _, err = r.Backup(t.Context(), large, BackupOptions{})
	fails(t, err, unix.ENOSPC, "db/packs/")
	restores(t, r, Latest, dir)
	_, err = r.Prune(t.Context(), 1)
	must(t, err)
}
