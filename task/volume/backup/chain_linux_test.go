package backup

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
	"pgregory.net/rapid"

	"github.com/shoal-cluster/shoal/internal/test/testenv"
	"github.com/shoal-cluster/shoal/task/volume/fsevents"
	"github.com/shoal-cluster/shoal/task/volume/target"
	"github.com/shoal-cluster/shoal/task/volume/tree"
	"github.com/shoal-cluster/shoal/task/volume/tree/treetest"
	"github.com/shoal-cluster/shoal/task/volume/writes"
)

// chainWriter does what a node does for the continuous backup of one directory.
type chainWriter struct {
	t               treetest.T
	ctx             context.Context
	dir             string
	volume, changes *Repository
	series          *Series
	chain           *Chain
	baseline        tree.Baseline
	hashes          *tree.HashCache
}

func newChainWriter(ctx context.Context, t treetest.T, store Store, dir string) *chainWriter {
	w := &chainWriter{t: t, ctx: ctx, dir: dir, series: NewSeries("0badcafe")}
	options := testOptions
	options.packSize = 64 << 10
	var volumeErr, changesErr error
	w.volume, volumeErr = Open(ctx, store, options)
	options.Volume = ChangesName
	w.changes, changesErr = Open(ctx, store, options)
	must(t, volumeErr, changesErr)
	return w
}

func (w *chainWriter) saveBase() string {
	base, _, err := w.volume.SaveBase(w.ctx, w.dir, BackupOptions{})
	must(w.t, err)
	return base.ID
}

func (w *chainWriter) continueFrom(id string) {
	chain, files, err := w.volume.OpenChain(w.ctx, id)
	must(w.t, err)
	w.chain = chain
	w.baseline.Reset(files)
}

// tryRound calls beforePause between the live passes and the pause.
func (w *chainWriter) tryRound(changes *Repository, beforePause func()) error {
	segment := changes.NewSegment(w.series)
	o := tree.Options{Baseline: &w.baseline, Hashes: w.hashes, Pause: func(context.Context) (func() error, error) {
		beforePause()
		return func() error { return nil }, nil
	}}
	if _, err := segment.Capture(w.ctx, w.chain, w.dir, o, nil); err != nil {
		return err
	}
	return segment.Commit(w.ctx)
}

// storeLater makes a backup as for a restore point.
func (w *chainWriter) storeLater(beforePause func()) (Snapshot, Stats) {
	o := BackupOptions{StoreLater: true, Hashes: w.hashes.Fork(), Pause: func(context.Context) (func() error, error) {
		beforePause()
		return func() error { return nil }, nil
	}}
	defer o.Hashes.Close()
	s, stats, err := w.volume.Backup(w.ctx, w.dir, o)
	must(w.t, err)
	return s, stats
}

func (w *chainWriter) round() Snapshot {
	must(w.t, w.tryRound(w.changes, func() {}))
	return w.chain.Last()
}

func overwrite(t treetest.T, file string, offset int64, data []byte) {
	f, err := os.OpenFile(file, os.O_WRONLY|os.O_CREATE, 0o644)
	must(t, err)
	_, err = f.WriteAt(data, offset)
	must(t, err, f.Close())
}

// mutateLarge changes a file that is large enough for blocks, hashes and renames.
func mutateLarge(t *rapid.T, dir string) {
	name := func() string { return filepath.Join(dir, rapid.SampledFrom([]string{"table", "log"}).Draw(t, "name")) }
	seed := byte(rapid.IntRange(0, 3).Draw(t, "seed"))
	switch rapid.IntRange(0, 5).Draw(t, "large change") {
	case 0:
		overwrite(t, name(), 0, treetest.Bytes(seed, minBlockedFile+5000))
	case 1, 2:
		overwrite(t, name(), int64(rapid.IntRange(0, 300).Draw(t, "offset"))*4001, treetest.Bytes(seed, 9000))
	case 3:
		_ = os.Rename(name(), name()) // The file may not exist.
	case 4:
		_ = os.Truncate(name(), int64(rapid.IntRange(250, 300).Draw(t, "size"))*4001)
	}
}

func TestEverySegmentRestoresItsMoment(t *testing.T) {
	testenv.Need(t, testenv.Root)
	t.Run("untracked", func(t *testing.T) { checkChains(t, treetest.Tmpfs(t, "128m"), false) })
	t.Run("tracked", func(t *testing.T) {
		treetest.NeedTracepoints(t)
		checkChains(t, treetest.Ext4(t), true)
	})
}

func checkChains(t *testing.T, disk string, isTracked bool) {
	var events fsevents.Pool
	var watchers writes.Pool
	var watcher *writes.Watcher
	if isTracked {
		var err error
		watcher, err = watchers.Acquire(t.Context(), disk)
		must(t, err)
		defer watchers.Release(watcher)
	}
	restored := filepath.Join(treetest.Tmpfs(t, "64m"), "restored")
	rapid.Check(t, func(t *rapid.T) {
		dir := filepath.Join(disk, "data")
		must(t, os.RemoveAll(dir), os.Mkdir(dir, 0o755))
		w := newChainWriter(t.Context(), t, newMemory(), dir)
		if isTracked {
			must(t, w.baseline.Track(&events, dir))
			defer w.baseline.Untrack()
			w.hashes = tree.NewHashCache(watcher)
			defer w.hashes.Close()
		}
		mutate := func() {
			treetest.Mutate(t, dir)
			mutateLarge(t, dir)
		}
		mutate()
		w.continueFrom(w.saveBase())
		want := map[string][]string{}
		for range rapid.IntRange(1, 4).Draw(t, "rounds") {
			mutate()
			switch rapid.IntRange(0, 5).Draw(t, "event") {
			case 0: // The files change while the base waits for its turn.
				base := w.saveBase()
				mutate()
				w.continueFrom(base)
			case 1: // The daemon restarts, or the volume moves.
				w.series = NewSeries("0badcafe")
				w.continueFrom(w.chain.Last().ID)
			case 2:
				broken := &hooked{Store: w.changes.store.store, hook: func(int, string, func() error) error { return errInjected }}
				if err := w.tryRound(w.changes.on(broken), mutate); err != nil && !errors.Is(err, errInjected) {
					t.Fatal(err)
				}
			}
			must(t, w.tryRound(w.changes, mutate))
			want[w.chain.Last().ID] = treetest.Describe(t, dir)
			if rapid.Bool().Draw(t, "restore point") {
				mutate()
				point, _ := w.storeLater(mutate)
				want[point.ID] = treetest.Describe(t, dir)
			}
		}
		for id, files := range want {
			must(t, os.RemoveAll(restored), os.Mkdir(restored, 0o700))
			_, _, err := w.volume.Restore(t.Context(), id, restored, ReadOptions{})
			must(t, err)
			treetest.Same(t, restored, files)
		}
	})
}

// newDatabase returns a writer whose directory has a large file that does not compress, with a base.
func newDatabase(t *testing.T, store Store) *chainWriter {
	w := newChainWriter(t.Context(), t, store, t.TempDir())
	write(t, w.dir, "table", treetest.Bytes(1, 4<<20))
	backUp(t, w.volume, w.dir)
	w.continueFrom(w.saveBase())
	return w
}

func TestSegmentsHaveOnlyTheChanges(t *testing.T) {
	store := newMemory()
	w := newDatabase(t, store)
	table := filepath.Join(w.dir, "table")
	adds := func(what string, limit int, change func()) {
		t.Helper()
		before := store.size()
		change()
		restores(t, w.volume, w.round().ID, w.dir)
		if added := store.size() - before; added > limit {
			t.Errorf("%s has added %d bytes to the target, and should add at most %d", what, added, limit)
		}
	}
	adds("nothing", 0, func() {})
	adds("one row", blockSize+1000, func() { overwrite(t, table, 3<<20+100, []byte("row")) })
	adds("a rename", 20_000, func() { must(t, os.Rename(table, table+".old")) })
	w.continueFrom(w.chain.Last().ID)
	adds("one row after a restart", blockSize+1000, func() { overwrite(t, table+".old", 2<<20+100, []byte("row")) })

	if all, err := w.volume.Snapshots(t.Context()); err != nil || len(all) != 1 {
		t.Errorf("a base must not be listed as a backup: %+v, %v", all, err)
	}
	extracted := filepath.Join(t.TempDir(), "files")
	_, err := w.volume.Extract(t.Context(), w.chain.Last().ID, extracted, ReadOptions{Paths: []string{"table.old"}})
	must(t, err)
	got, gotErr := os.ReadFile(filepath.Join(extracted, "table.old"))
	want, wantErr := os.ReadFile(table + ".old")
	must(t, gotErr, wantErr)
	if !bytes.Equal(got, want) {
		t.Error("the extracted file differs")
	}
}

func TestRestoreOfASegmentChecksItsSizeFirst(t *testing.T) {
	w := newDatabase(t, newMemory())
	write(t, w.dir, "upload", treetest.Bytes(2, 1<<20))
	errNoRoom := errors.New("no room")
	var size int64
	checkSize := func(bytes int64) error {
		size = bytes
		return errNoRoom
	}
	dir := t.TempDir()
	_, _, err := w.volume.Restore(t.Context(), w.round().ID, dir, ReadOptions{CheckSize: checkSize})
	if !errors.Is(err, errNoRoom) || size != 5<<20 {
		t.Errorf("the check got %d bytes, want %d; the restore returned %v", size, 5<<20, err)
	}
	must(t, checkEmpty(dir))
}

func TestChainNeedsABaseOnceItsReplayIsExpensive(t *testing.T) {
	now := time.Now()
	for _, c := range []struct {
		bytes, cost int64
		age         time.Duration
		want        bool
	}{
		{1 << 30, 2 << 30, time.Hour, false},
		{1 << 30, 3 << 30, time.Hour, true},
		{1 << 20, 3 << 20, time.Hour, false},
		{1 << 30, 1 << 20, 25 * time.Hour, true},
	} {
		chain := Chain{last: link{Bytes: c.bytes, Cost: c.cost, Time: now, BaseTime: now.Add(-c.age)}}
		if chain.NeedsBase() != c.want {
			t.Errorf("%+v", c)
		}
	}
}

func TestPruneKeepsTheDataOfBases(t *testing.T) {
	store := newMemory()
	w := newDatabase(t, store)
	overwrite(t, filepath.Join(w.dir, "table"), 0, []byte("row"))
	id := w.round().ID
	all, err := w.volume.Snapshots(t.Context())
	must(t, err)
	_, err = w.volume.Remove(t.Context(), []string{all[0].ID}, true)
	must(t, err)
	restores(t, w.volume, id, w.dir)

	bases, err := w.volume.Unlisted(t.Context())
	must(t, err)
	_, err = w.volume.RemoveUnlisted(t.Context(), bases)
	must(t, err)
	if left := store.names("db/" + packFolder); len(left) > 0 {
		t.Errorf("packs without a base: %q", left)
	}
}

func TestDamagedSegmentsFailTheRestore(t *testing.T) {
	store := newMemory()
	w := newDatabase(t, store)
	for i, size := range []int{100, 200 << 10, 100} {
		overwrite(t, filepath.Join(w.dir, "table"), int64(i)<<20, treetest.Bytes(byte(2+i), size))
		w.round()
	}
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(store.objects)), func(name string) bool { return !strings.Contains(name, segmentPrefix) })
	if len(names) != 4 {
		t.Fatalf("three segments, one of them in two objects, should be four objects: %q", names)
	}
	for _, name := range names {
		for _, at := range []int{-1, 0, 10, len(store.objects[name].data) - 1} {
			damaged := store.clone()
			if at < 0 {
				delete(damaged.objects, name)
			} else {
				data := slices.Clone(store.objects[name].data)
				data[at]++
				damaged.objects[name] = object{data: data}
			}
			if _, _, err := w.volume.on(damaged).Verify(t.Context(), w.chain.Last().ID, ReadOptions{}); !errors.Is(err, ErrDamaged) {
				t.Errorf("restore with damage at %d of %s: %v", at, name, err)
			}
			_, _, err := w.changes.on(damaged).ReadBack(t.Context(), time.Time{}, time.Now(), 1<<40, nil)
			if at >= 0 && !errors.Is(err, ErrDamaged) {
				t.Errorf("read-back with damage at %d of %s: %v", at, name, err)
			}
		}
	}
}

var recordChain = flag.Bool("record-chain", false, "write testdata/chain1")

// TestStoredChainStaysReadable restores the chain in testdata, which must never change.
func TestStoredChainStaysReadable(t *testing.T) {
	testenv.Need(t, testenv.Root)
	const golden = "testdata/chain1"
	openAt := func(dir, data string) *chainWriter {
		dir, err := filepath.Abs(dir)
		must(t, err)
		store, err := target.Open(t.Context(), target.Config{URL: dir})
		must(t, err)
		t.Cleanup(func() { must(t, store.Close()) })
		return newChainWriter(t.Context(), t, store, data)
	}
	if *recordChain {
		must(t, os.Mkdir(golden, 0o755))
		w := openAt(golden, t.TempDir())
		write(t, w.dir, "table", bytes.Repeat([]byte("large\n"), 200_000))
		write(t, w.dir, "removed", []byte("data"))
		w.continueFrom(w.saveBase())
		overwrite(t, w.dir+"/table", 100_000, []byte("row"))
		overwrite(t, w.dir+"/sparse", 1<<20, []byte("data"))
		w.round()
		must(t, os.Rename(w.dir+"/table", w.dir+"/renamed"), os.Remove(w.dir+"/removed"))
		write(t, golden, "files.txt", []byte(strings.Join(append([]string{w.round().ID}, treetest.Describe(t, w.dir)...), "\n")))
	}
	text, err := os.ReadFile(golden + "/files.txt")
	copied, dir := t.TempDir(), t.TempDir()
	must(t, err, os.CopyFS(copied, os.DirFS(golden)))
	lines := strings.Split(string(text), "\n")
	w := openAt(copied, dir)
	_, _, err = w.volume.Restore(t.Context(), lines[0], dir, ReadOptions{})
	must(t, err)
	treetest.Same(t, dir, lines[1:])

	w.continueFrom(lines[0])
	overwrite(t, dir+"/renamed", 0, []byte("more"))
	restores(t, w.volume, w.round().ID, dir)
}

func TestBackupThatStoresLaterComparesBlocks(t *testing.T) {
	w := newChainWriter(t.Context(), t, newMemory(), t.TempDir())
	const size = 6 << 20
	write(t, w.dir, "table", treetest.Bytes(1, size))
	w.storeLater(func() {})
	for _, offset := range []int64{100, 3 << 20, size - 1} {
		overwrite(t, filepath.Join(w.dir, "table"), offset, []byte("row"))
		s, stats := w.storeLater(func() {})
		restores(t, w.volume, s.ID, w.dir)
		known, err := w.volume.KnownFiles(t.Context())
		must(t, err)
		if blocks := len(known[1].Extents); blocks < size/blockSize || stats.Processed > 2*maxChunk {
			t.Errorf("after a write at %d, %d bytes were stored, and the next backup compares %d blocks", offset, stats.Processed, blocks)
		}
	}
}

func TestChangesAreFoundAfterTheDiskWasMountedAgain(t *testing.T) {
	testenv.Need(t, testenv.Programs("findmnt"))
	disk := treetest.Ext4(t)
	device, err := exec.Command("findmnt", "--noheadings", "--output", "SOURCE", disk).Output()
	must(t, err)
	// An open loop device outlasts its mount.
	loop, err := os.Open(strings.TrimSpace(string(device)))
	must(t, err)
	defer func() { must(t, loop.Close()) }()

	w := newChainWriter(t.Context(), t, newMemory(), filepath.Join(disk, "data"))
	write(t, w.dir, "first", []byte("data"))
	must(t, w.baseline.Track(new(fsevents.Pool), w.dir))
	defer w.baseline.Untrack()
	w.continueFrom(w.saveBase())
	w.round()
	must(t, unix.Unmount(disk, 0), unix.Mount(loop.Name(), disk, "ext4", 0, ""))
	write(t, w.dir, "second", []byte("data"))
	restores(t, w.volume, w.round().ID, w.dir)
}
