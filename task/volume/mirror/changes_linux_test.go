package mirror

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"
	"pgregory.net/rapid"

	"github.com/shoal-cluster/shoal/internal/test/testenv"
	"github.com/shoal-cluster/shoal/task/volume/fsevents"
	"github.com/shoal-cluster/shoal/task/volume/tree"
	"github.com/shoal-cluster/shoal/task/volume/tree/treetest"
	"github.com/shoal-cluster/shoal/task/volume/writes"
)

// trackedHistory returns a history that learns the changed files of dir from the kernel.
func trackedHistory(t testing.TB, pool *fsevents.Pool, dir string) *History {
	testenv.Need(t, testenv.Root, testenv.Variant("fanotify for the test's directory", tree.CheckTracking(dir) == nil))
	h := new(History)
	must(t, h.Baseline.Track(pool, dir))
	t.Cleanup(h.Baseline.Untrack)
	return h
}

// TestRoundsOfChangedFiles checks that a replica is always the source as it was in a pause, although neither side walks its tree.
func TestRoundsOfChangedFiles(t *testing.T) {
	t.Run("ext4", func(t *testing.T) {
		disk := treetest.Ext4(t)
		testRoundsOfChangedFiles(t, disk, watcherOf(t, disk))
	})
	t.Run("XFS", func(t *testing.T) { testRoundsOfChangedFiles(t, treetest.XFS(t), nil) })
	t.Run("btrfs", func(t *testing.T) { testRoundsOfChangedFiles(t, treetest.Btrfs(t), nil) })
}

const testEventLimit = 64

func testRoundsOfChangedFiles(t *testing.T, disk string, watcher *writes.Watcher) {
	base, opener, async := treetest.Tmpfs(t, "128m"), newOpener(t), newAsyncIO(t)
	pool := &fsevents.Pool{MaxEvents: testEventLimit}
	trackedHistory(t, pool, disk) // This keeps the kernel's queue open between the cases.
	rapid.Check(t, func(t *rapid.T) {
		w := &quietWriter{t: t, dir: disk + "/src", outside: disk + "/outside", opener: opener, async: async}
		must(t, os.RemoveAll(w.dir), os.RemoveAll(w.outside), os.RemoveAll(base+"/copy"))
		must(t, os.MkdirAll(w.dir+"/d/e", 0o755), os.Mkdir(w.outside, 0o755), w.create(), w.create(), w.hold(w.choose(w.dir, 0)))
		for i := range 30 { // These entries give the index room for an appendix.
			must(t, os.Symlink("nowhere", fmt.Sprint(w.dir, "/link", i)))
		}
		s := &changeStory{pair: newPair(t, w.dir, base+"/copy"), writer: w, pool: pool, watcher: watcher, spoolDir: disk}
		s.startSender()
		defer func() {
			s.stopSender()
			for range w.held {
				must(t, w.releaseOne())
			}
		}()
		faults := []string{
			"", "", "", "", "", "lost answer", "long pause", "new sender", "new receiver", "crash", "overflow", "overflow in pause",
			"other sender", "old receiver",
		}
		for round := range 6 {
			s.round(fmt.Sprint(round), faults[w.number(len(faults))])
		}
		s.reopen()
		s.sync("moved")
	})
}

type changeStory struct {
	*pair
	writer   *quietWriter
	pool     *fsevents.Pool
	watcher  *writes.Watcher
	spoolDir string
	history  *History
}

func (s *changeStory) startSender() {
	s.history = new(History)
	must(s.t, s.history.Baseline.Track(s.pool, s.src))
	if s.watcher != nil {
		s.history.Hashes = tree.NewHashCache(s.watcher)
	}
}

func (s *changeStory) stopSender() {
	s.history.Baseline.Untrack()
	if s.watcher != nil {
		s.history.Hashes.Close()
	}
}

func (s *changeStory) overflow() {
	for i := range testEventLimit + 2 {
		name := fmt.Sprint(s.src, "/passing", i)
		must(s.t, os.Symlink("nowhere", name), os.Remove(name))
	}
}

func (s *changeStory) round(version, fault string) {
	switch fault {
	case "new sender":
		s.stopSender()
		s.startSender()
	case "new receiver":
		s.reopen()
	case "other sender":
		s.sync("other")
	case "overflow":
		s.overflow()
	}
	s.writer.change()
	answer, want, err := s.send(fault)
	wantErr := map[string]error{"long pause": io.ErrNoProgress, "overflow in pause": tree.ErrEventsLost}[fault]
	if !errors.Is(err, wantErr) {
		s.t.Fatal(fmt.Sprintf("the round has ended with %v, want %v", err, wantErr))
	} else if err != nil {
		return
	}
	if fault != "lost answer" {
		s.commit(answer, version, want, fault == "crash")
	}
	isUnchanged, err := s.history.Unchanged(context.Background(), s.src)
	must(s.t, err)
	if isUnchanged && !slices.Equal(want, treetest.Describe(s.t, s.src)) {
		s.t.Fatal("a change was not noticed")
	}
}

// send returns the sender's response, and the source as it was in the pause.
func (s *changeStory) send(fault string) (answer []byte, want []string, err error) {
	o := SendOptions{History: s.history, SpoolDir: s.spoolDir}
	o.Pause = func(context.Context) (func() error, error) {
		if fault == "overflow in pause" {
			s.overflow()
		}
		s.writer.change()
		return func() error {
			want = treetest.Describe(s.t, s.src)
			s.writer.change()
			if fault == "long pause" {
				return io.ErrNoProgress
			}
			return nil
		}, nil
	}
	needsSpoolPass := s.writer.number(3) == 0
	o.CheckPause = func(context.Context, time.Duration) error {
		if needsSpoolPass {
			needsSpoolPass = false
			s.writer.change()
			return io.ErrNoProgress
		}
		return nil
	}
	if fault != "old receiver" {
		answer, _, err = s.trackedAnswer(o)
		return answer, want, err
	}
	var response bytes.Buffer
	_, err = Send(context.Background(), &response, s.indexOfRelease05(), s.src, o)
	return response.Bytes(), want, err
}

// indexOfRelease05 starts a round as a receiver that knows only the digest of the whole tree.
func (p *pair) indexOfRelease05() io.Reader {
	must(p.t, p.WriteIndex(context.Background(), io.Discard, 0))
	var request bytes.Buffer
	w := newFrameWriter(&request, 0)
	for f := range p.index.files.From(tree.Root) {
		w.indexEntry(f, f.Stamp)
	}
	w.frame(frameEnd, appendUints(tree.AppendString(nil, ""), tree.MaxPath))
	must(p.t, w.Flush())
	p.offered = w.sum
	return &request
}

func (s *changeStory) commit(answer []byte, version string, want []string, mayCrash bool) {
	steps, before := 1<<30, s.State().Version
	var old []string
	if mayCrash && before != "" {
		steps, old = s.writer.number(20), treetest.Describe(s.t, s.data)
	}
	hasCrashed := crashes(steps, func(step func()) {
		s.step = step
		_, err := s.accept(answer, version)
		must(s.t, err)
		s.step = func() {}
	})
	if hasCrashed {
		s.reopen()
	}
	if hasCrashed && s.State().Version == before {
		version, want = before, old
	}
	s.has(version, want)
	stored := newPair(s.t, s.src, s.dir)
	must(s.t, stored.Check(context.Background()))
	if stored.State() != s.State() || stored.index.files.Totals() != s.index.files.Totals() {
		s.t.Fatal(fmt.Sprintf("the stored index has %+v, want %+v", stored.State(), s.State()))
	}
}

// manyFiles returns a tracked source with a complete replica, and a function that makes another round.
func manyFiles(t testing.TB, src, dir string, count int) (*pair, func(version string) Stats) {
	p := newPair(t, src, dir)
	o := SendOptions{History: trackedHistory(t, new(fsevents.Pool), src), Pause: pauseWith(func() {}, func() {})}
	for i := range count {
		p.write(fmt.Sprintf("%d/%d", i/500, i), []byte("data"))
	}
	round := func(version string) Stats {
		answer, _, err := p.trackedAnswer(o)
		must(t, err)
		stats, err := p.accept(answer, version)
		must(t, err)
		return stats
	}
	round("first")
	return p, round
}

func TestRoundCostsNothingForUnchangedFiles(t *testing.T) {
	allocations := func(count int) float64 {
		p, round := manyFiles(t, treetest.Ext4(t), treetest.Tmpfs(t, "64m"), count)
		n := 0
		return testing.AllocsPerRun(1, func() {
			n++
			p.write(fmt.Sprint("0/new", n), []byte("data"))
			round("next")
		})
	}
	if few, many := allocations(3*auditSize), allocations(9*auditSize); many > few+auditSize {
		t.Errorf("a round allocates %.0f times, but %.0f times with three times as many files", few, many)
	}
}

func TestAuditRepairsModifiedReplica(t *testing.T) {
	p, round := manyFiles(t, treetest.Ext4(t), treetest.Tmpfs(t, "64m"), 2*auditSize)
	must(t, os.WriteFile(p.data+"/2/1020", []byte("other data"), 0))
	for range 3 {
		round("next")
	}
	p.has("next", treetest.Describe(t, p.src))
}

func TestAppendixOfIndex(t *testing.T) {
	p, round := manyFiles(t, treetest.Ext4(t), treetest.Tmpfs(t, "8m"), 20)
	read := func(name string) []byte {
		data, err := os.ReadFile(p.path(name))
		must(t, err)
		return data
	}
	first := read(indexName)
	p.write("new", []byte("data"))
	var journal, commit []byte
	p.step = func() {
		if _, err := os.Stat(p.path(commitName)); err == nil {
			journal, commit = read(journalName), read(commitName)
		}
	}
	round("second")
	second := read(indexName)
	if !bytes.HasPrefix(second, first) {
		t.Fatal("the round has written the whole index")
	}
	for cut := len(first); cut < len(second); cut += 7 { // The power fails while the commit is appended.
		for name, data := range map[string][]byte{indexName: second[:cut], journalName: journal, commitName: commit} {
			must(t, os.WriteFile(p.path(name), data, 0o600))
		}
		p.reopen()
		p.reopen()
		p.has("second", treetest.Describe(t, p.src))
	}
}

// BenchmarkManyFiles measures a round with 20 new files among 100,000, and the memory of the sender and the receiver together.
func BenchmarkManyFiles(b *testing.B) {
	const count = 100_000
	p, round := manyFiles(b, b.TempDir(), treetest.Tmpfs(b, "1g"), count)
	var memory runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&memory)
	var before, after unix.Rusage
	must(b, unix.Getrusage(unix.RUSAGE_SELF, &before))
	var paused time.Duration
	for n := 0; b.Loop(); n++ {
		for i := range 20 {
			p.write(fmt.Sprintf("%d/new%d", i, n), []byte("data"))
		}
		paused += round("next").Pause
	}
	must(b, unix.Getrusage(unix.RUSAGE_SELF, &after))
	cpu := after.Utime.Nano() + after.Stime.Nano() - before.Utime.Nano() - before.Stime.Nano()
	b.ReportMetric(float64(cpu)/1e6/float64(b.N), "ms-cpu/op")
	b.ReportMetric(paused.Seconds()*1000/float64(b.N), "ms-paused/op")
	b.ReportMetric(float64(memory.HeapAlloc)/count, "B/file")
}
