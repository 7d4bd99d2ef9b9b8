package mirror

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"testing"

	"golang.org/x/sys/unix"
	"pgregory.net/rapid"

	"github.com/shoal-cluster/shoal/internal/test/testenv"
	"github.com/shoal-cluster/shoal/task/volume/tree"
	"github.com/shoal-cluster/shoal/task/volume/tree/treetest"
	"github.com/shoal-cluster/shoal/task/volume/writes"
)

func watcherOf(t testing.TB, dir string) *writes.Watcher {
	treetest.NeedTracepoints(t)
	var pool writes.Pool
	w, err := pool.Acquire(t.Context(), dir)
	must(t, err)
	t.Cleanup(func() { pool.Release(w) })
	return w
}

// trackedAnswer is like answer, but lets the replica omit its index.
func (p *pair) trackedAnswer(o SendOptions) (answer []byte, indexSize int, err error) {
	var request, response bytes.Buffer
	must(p.t, p.WriteIndex(context.Background(), &request, o.History.Index()))
	indexSize = request.Len()
	_, err = Send(context.Background(), &response, &request, p.src, o)
	return response.Bytes(), indexSize, err
}

const (
	page        = 4096
	trackedSize = 64 * page
)

// application changes a few files in all the ways that databases do.
type application struct {
	t        *rapid.T
	dir      string
	aligned  []byte
	mappings map[uint64][]byte // by inode
	seed     byte
}

func (a *application) change() {
	for range rapid.IntRange(0, 4).Draw(a.t, "changes") {
		a.changeOneFile()
	}
}

func (a *application) data(size int) []byte {
	a.seed++
	return treetest.Bytes(a.seed, size)
}

func (a *application) changeOneFile() {
	t := a.t
	names := rapid.SampledFrom([]string{a.dir + "/a", a.dir + "/b"})
	name := names.Draw(t, "file")
	if _, err := os.Stat(name); err != nil {
		must(t, os.WriteFile(name, a.data(trackedSize), 0o600))
	}
	f, err := os.OpenFile(name, os.O_RDWR, 0)
	must(t, err)
	defer func() { must(t, f.Close()) }()
	fd := int(f.Fd())
	// An ordinary write explains the new modification time, so the next change can only be found by its own event.
	_, err = f.WriteAt(a.data(1), trackedSize-1)
	var st unix.Stat_t
	must(t, err, unix.Fstat(fd, &st))
	start := rapid.Int64Range(0, 60).Draw(t, "page") * page
	offset := start + rapid.Int64Range(0, page-1).Draw(t, "byte")
	length := rapid.Int64Range(1, 10*page).Draw(t, "length")
	kinds := []string{"write", "direct", "fsync", "truncate", "mmap", "append", "punch", "zero", "copy", "replace", "rename", "link", "shift", "chmod"}
	switch rapid.SampledFrom(kinds).Draw(t, "kind") {
	case "write":
		_, err = f.WriteAt(a.data(int(length)), offset)
	case "append":
		_, err = f.WriteAt(a.data(int(length)), st.Size+start)
	case "direct":
		_, err = unix.FcntlInt(f.Fd(), unix.F_SETFL, unix.O_DIRECT)
		must(t, err)
		copy(a.aligned, a.data(len(a.aligned)))
		_, err = f.WriteAt(a.aligned, start)
	case "fsync":
		_, err = f.WriteAt(a.data(int(length)), offset)
		must(t, f.Sync(), unix.Fadvise(fd, 0, 0, unix.FADV_DONTNEED))
	case "truncate":
		must(t, f.Truncate(offset), f.Truncate(rapid.SampledFrom([]int64{st.Size, offset, st.Size + length}).Draw(t, "size")))
	case "mmap":
		if a.mappings[st.Ino] == nil {
			a.mappings[st.Ino], err = unix.Mmap(fd, 0, trackedSize, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
			must(t, err)
		}
		a.mappings[st.Ino][offset]++
	case "punch":
		err = unix.Fallocate(fd, unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, offset, length)
	case "zero":
		err = unix.Fallocate(fd, unix.FALLOC_FL_ZERO_RANGE, offset, length)
	case "copy":
		_, err = unix.CopyFileRange(fd, new(int64(trackedSize-page)), fd, &offset, page, 0)
	case "replace": // ext4 usually gives the new file the same inode number.
		must(t, f.Close(), os.Remove(name), os.WriteFile(name, a.data(int(length)), 0o600), os.Truncate(name, st.Size))
		f, err = os.Open(name)
	case "rename":
		err = os.Rename(name, names.Draw(t, "to"))
	case "link":
		must(t, os.RemoveAll(a.dir+"/0"), os.Link(name, a.dir+"/0"))
	case "shift":
		err = unix.Fallocate(fd, rapid.SampledFrom([]uint32{unix.FALLOC_FL_COLLAPSE_RANGE, unix.FALLOC_FL_INSERT_RANGE}).Draw(t, "mode"), start, page)
		// The inode number is not tracked again, so keep later cases from getting it.
		_ = os.Link(name, fmt.Sprint(a.dir, st.Ino))
	case "chmod":
		err = f.Chmod(os.FileMode(st.Mode&0o777 ^ 0o040))
	}
	must(t, err)
}

// TestTrackedRounds checks that a replica is always the source as it was in a pause, although only written ranges are read.
func TestTrackedRounds(t *testing.T) {
	disk, base := treetest.Ext4(t), treetest.Tmpfs(t, "64m")
	watcher := watcherOf(t, disk)
	var pool writes.Pool
	failed, err := pool.Acquire(t.Context(), disk)
	must(t, err)
	pool.Release(failed) // It misses all events from now on.
	aligned, err := unix.Mmap(-1, 0, 5*page, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	must(t, err)
	defer func() { must(t, unix.Munmap(aligned)) }()

	rapid.Check(t, func(t *rapid.T) {
		must(t, os.RemoveAll(disk+"/src"), os.RemoveAll(base+"/copy"), os.Mkdir(disk+"/src", 0o755))
		p := newPair(t, disk+"/src", base+"/copy")
		app := &application{t: t, dir: p.src, aligned: aligned, mappings: map[uint64][]byte{}}
		history := &History{Hashes: tree.NewHashCache(watcher)}
		defer func() {
			history.Hashes.Close()
			for _, memory := range app.mappings {
				must(t, unix.Munmap(memory))
			}
		}()
		faults := []string{"", "", "", "", "lost answer", "long pause", "restart", "lost events", "other sender", "old receiver"}
		for round := range 6 {
			fault := rapid.SampledFrom(faults).Draw(t, "fault")
			switch fault {
			case "restart":
				history.Hashes.Close()
				history = &History{Hashes: tree.NewHashCache(watcher)}
			case "lost events":
				history.Hashes.Close()
				history.Hashes = tree.NewHashCache(failed)
			case "other sender":
				p.sync("other")
			}
			app.change()
			trackedRound(p, app, history, fmt.Sprint(round), fault)
		}
		p.sync("moved")
	})
}

func trackedRound(p *pair, app *application, history *History, version, fault string) {
	var want []string
	o := SendOptions{History: history, Pause: func(context.Context) (func() error, error) {
		app.change()
		return func() error {
			want = treetest.Describe(p.t, p.src)
			app.change()
			if fault == "long pause" {
				return io.ErrNoProgress
			}
			return nil
		}, nil
	}}
	var answer []byte
	var err error
	if fault == "old receiver" {
		answer = p.answer(o)
	} else if answer, _, err = p.trackedAnswer(o); errors.Is(err, io.ErrNoProgress) {
		return
	}
	must(p.t, err)
	if fault != "lost answer" {
		_, err = p.accept(answer, version)
		must(p.t, err)
		p.reopen()
		p.has(version, want)
	}
	isUnchanged, err := history.Unchanged(context.Background(), p.src)
	must(p.t, err)
	if isUnchanged && !slices.Equal(want, treetest.Describe(p.t, p.src)) {
		p.t.Fatal("a change was not noticed")
	}
}

func bytesRead(t *testing.T) (n int) {
	counters, err := os.ReadFile("/proc/self/io")
	testenv.Need(t, testenv.Variant("a kernel with I/O accounting", err == nil))
	_, err = fmt.Sscanf(string(counters), "rchar: %d", &n)
	must(t, err)
	return n
}

func TestTrackedRoundReadsOnlyWrittenRanges(t *testing.T) {
	p := newPair(t, treetest.Ext4(t), treetest.Tmpfs(t, "32m"))
	p.write("table", treetest.Bytes(1, 16<<20))
	f, err := os.OpenFile(p.src+"/table", os.O_WRONLY, 0)
	must(t, err)
	defer func() { must(t, f.Close()) }()
	var offset int64
	write := func() {
		offset += 1 << 20
		_, err := f.WriteAt([]byte("row"), offset)
		must(t, err)
	}
	o := SendOptions{History: &History{Hashes: tree.NewHashCache(watcherOf(t, p.src))}, Pause: pauseWith(write, func() {})}
	for round := range 3 {
		write()
		before := bytesRead(t)
		answer, indexSize, err := p.trackedAnswer(o)
		must(t, err)
		if read := bytesRead(t) - before; round > 0 && (read > 8*blockSize || indexSize > 100) {
			t.Errorf("round %d has read %d bytes, and got an index of %d bytes", round, read, indexSize)
		}
		_, err = p.accept(answer, "1")
		must(t, err)
		p.has("1", treetest.Describe(t, p.src))
	}
}
