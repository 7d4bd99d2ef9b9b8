package tree

import (
	"context"
	"io"
	"os"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/shoal-cluster/shoal/internal/test/testenv"
	"github.com/shoal-cluster/shoal/task/volume/tree/treetest"
)

var must = treetest.Must

// memory is an in-memory store that keeps chunks by their hashes, as a backup does.
type memory struct {
	chunks map[Hash][]byte
	paths  []string // paths records the file path of each call to store.
	bytes  int
}

func newMemory() *memory { return &memory{chunks: map[Hash][]byte{}} }

func (m *memory) store(_ context.Context, c *Content) (extents []Extent, _ error) {
	m.paths = append(m.paths, c.Path)
	for i, r := range c.Changed {
		data, err := io.ReadAll(c.Open(i))
		if err != nil {
			return nil, err
		}
		m.bytes += len(data)
		for chunk := range slices.Chunk(data, 10_000) {
			m.chunks[Sum(chunk)] = chunk
			extents = append(extents, Extent{Range{r.Offset, int64(len(chunk))}, Sum(chunk)})
			r.Offset += int64(len(chunk))
		}
	}
	return extents, nil
}

func (m *memory) restore(t treetest.T, dir string, files []File) {
	d, err := Open(dir)
	must(t, err)
	defer d.Close()
	for _, f := range files {
		if f.Kind == Regular {
			out, err := d.Create(f.Path)
			must(t, err)
			for _, e := range f.Extents {
				_, err := out.WriteAt(m.chunks[e.Hash], e.Offset)
				must(t, err)
			}
			must(t, out.Close())
		}
		if f.Kind != Directory {
			must(t, d.Put(&f.Entry))
		}
	}
	for _, f := range slices.Backward(files) {
		if f.Kind == Directory {
			must(t, d.Put(&f.Entry))
		}
	}
}

// pauseWith returns a PauseFunc that calls before when the pause begins, and calls after when the pause ends.
func pauseWith(before, after func()) PauseFunc {
	return func(context.Context) (func() error, error) {
		before()
		return func() error { after(); return nil }, nil
	}
}

func TestReflinksKeepThePausedState(t *testing.T) {
	base, m := treetest.XFS(t), newMemory()
	src, dst := base+"/src", t.TempDir()
	write := func(seed byte) {
		must(t, os.WriteFile(src+"/a", treetest.Bytes(seed, minClone+1), 0o600), os.WriteFile(src+"/b", treetest.Bytes(seed+1, 2*minClone), 0o600))
	}
	must(t, os.Mkdir(src, 0o755))
	var want []string
	s, err := Capture(t.Context(), src, Options{
		SpoolDir: base,
		Pause:    pauseWith(func() { write(1); want = treetest.Describe(t, src) }, func() { write(3) }),
		Store: func(ctx context.Context, c *Content) ([]Extent, error) {
			if c.blocks != nil {
				t.Errorf("%s was copied", c.Path)
			}
			return m.store(ctx, c)
		},
	})
	must(t, err)
	m.restore(t, dst, s.Files)
	treetest.Same(t, dst, want)
}

func TestStoreLaterStoresEachChangeOnceAfterTheCapture(t *testing.T) {
	src, dst, m := t.TempDir(), t.TempDir(), newMemory()
	const size = 40 * blockSize
	must(t, os.WriteFile(src+"/table", treetest.Bytes(1, size), 0o600))
	first, err := Capture(t.Context(), src, Options{Store: m.store})
	must(t, err)
	table, err := os.OpenFile(src+"/table", os.O_WRONLY, 0)
	must(t, err)
	defer func() { _ = table.Close() }()
	write := func(seed byte, offsets ...int64) {
		for _, offset := range offsets {
			_, err := table.WriteAt(treetest.Bytes(seed, 100), offset)
			must(t, err)
		}
	}
	write(2, 0, 3*blockSize-50)
	var want []string
	isCaptured := false
	m.bytes = 0
	s, err := Capture(t.Context(), src, Options{
		Known: first.Files, SpoolDir: t.TempDir(), StoreLater: true,
		// The pause finds a spooled block that has changed again, a change of another extent, and a longer file.
		Pause:    pauseWith(func() { write(3, 10, 20*blockSize, size); want = treetest.Describe(t, src) }, func() {}),
		Captured: func(time.Duration) { isCaptured = true; write(4, 0, 20*blockSize, 30*blockSize) },
		Store: func(ctx context.Context, c *Content) ([]Extent, error) {
			if !isCaptured {
				t.Errorf("%s was stored before the capture had ended", c.Path)
			}
			return m.store(ctx, c)
		},
	})
	must(t, err)
	m.restore(t, dst, s.Files)
	treetest.Same(t, dst, want)
	if m.bytes > 4*10_000+100 {
		t.Errorf("%d bytes were stored for changes in four extents", m.bytes)
	}
}

func TestCaptureIsTheTreeDuringThePause(t *testing.T) {
	testenv.Need(t, testenv.Root)
	base := t.TempDir()
	rapid.Check(t, func(t *rapid.T) {
		src, dst, m := base+"/src", base+"/dst", newMemory()
		must(t, os.RemoveAll(src), os.Mkdir(src, 0o755))
		var known []File
		for range 3 {
			var want []string
			treetest.Mutate(t, src)
			later := rapid.Bool().Draw(t, "StoreLater")
			s, err := Capture(t.Context(), src, Options{Known: known, Store: m.store, SpoolDir: base, StoreLater: later, Pause: pauseWith(
				func() { treetest.Mutate(t, src); want = treetest.Describe(t, src) },
				func() { treetest.Mutate(t, src) },
			)})
			must(t, err, os.RemoveAll(dst), os.Mkdir(dst, 0o700))
			known = nil
			for _, f := range s.Files {
				d := Decoder{Rest: AppendExtents(AppendStamp(AppendEntry(nil, &f.Entry), f.Stamp), f.Extents)}
				known = append(known, File{d.Entry(), d.Stamp(), d.Extents()})
				must(t, d.Err)
			}
			if !slices.IsSortedFunc(known, func(a, b File) int { return ComparePaths(a.Path, b.Path) }) {
				t.Fatalf("out of order: %v", known)
			}
			m.restore(t, dst, known)
			treetest.Same(t, dst, want)
		}
	})
}
