package mirror

import (
	"bytes"
	"errors"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/task/volume/tree"
	"github.com/shoal-cluster/shoal/task/volume/tree/treetest"
)

// changing returns a replica at version "old", and the sender's response that turns it into a different tree.
// It uses the changes that are hardest to apply twice.
func changing(t *testing.T, base string) (p *pair, answer []byte, trees map[string][]string) {
	must(t, os.RemoveAll(base+"/src"), os.RemoveAll(base+"/copy"))
	p = newPair(t, base+"/src", base+"/copy")
	at := func(name string) string { return p.src + "/" + name }
	data := treetest.Bytes(1, 2*blockSize)
	for _, name := range []string{"a", "dir/x", "file", "patched"} {
		p.write(name, data)
	}
	must(t, os.Link(at("a"), at("b")))
	p.sync("old")
	trees = map[string][]string{"old": treetest.Describe(t, p.src)}

	data[0]++
	p.write("patched", data)
	must(t, os.Remove(at("b")), os.Remove(at("file")), os.RemoveAll(at("dir")), os.Symlink("..", at("dir")))
	p.write("b", []byte("no link"))
	p.write("file/y", []byte("below"))
	answer = p.answer(SendOptions{SpoolDir: base, Pause: pauseWith(func() {
		must(t, os.Truncate(at("patched"), 100), os.Remove(at("b")), os.Link(at("patched"), at("z")), os.Link(at("a"), at("b")))
		trees["new"] = treetest.Describe(t, p.src)
	}, func() {})})
	return p, answer, trees
}

func TestCrashAtEveryStep(t *testing.T) {
	base, seen := treetest.Tmpfs(t, "16m"), map[string]int{}
	for n, crashed := 0, true; crashed; n++ {
		p, answer, trees := changing(t, base)
		crashed = crashes(n, func(step func()) {
			p.step = step
			_, err := p.accept(answer, "new")
			must(t, err)
		})
		// The recovery also crashes, one step later each time.
		for again := 0; crashes(again, func(step func()) { _, err := open(p.dir, step); must(t, err) }); again++ {
		}
		p.reopen()
		version := p.State().Version
		p.has(version, trees[version])
		seen[version]++
	}
	if seen["old"] < 2 || seen["new"] < 10 {
		t.Fatalf("too few crashes: %v", seen)
	}
}

func TestCutAndDamagedAnswers(t *testing.T) {
	p, answer, trees := changing(t, treetest.Tmpfs(t, "16m"))
	for i := 0; i < len(answer); i += 3 {
		if i > 300 && i < len(answer)-700 { // this part is mostly file data, so skip ahead
			i += 500
		}
		damaged := bytes.Clone(answer)
		damaged[i] ^= 1 << (i % 8)
		for _, bad := range [][]byte{answer[:i], damaged} {
			must(t, p.WriteIndex(t.Context(), new(bytes.Buffer), 0))
			if _, err := p.accept(bad, "new"); err == nil || p.Commit("new") == nil {
				t.Fatalf("accepted with a fault at byte %d of %d", i, len(answer))
			}
		}
	}
	p.has("old", trees["old"])
	must(t, p.WriteIndex(t.Context(), new(bytes.Buffer), 0))
	_, err := p.accept(answer, "new")
	must(t, err, p.WriteIndex(t.Context(), new(bytes.Buffer), 0))
	if _, err := p.accept(answer, "again"); err == nil {
		t.Fatal("accepted the answer to an earlier index")
	}
	p.has("new", trees["new"])
}

func TestHostileAnswers(t *testing.T) {
	base := treetest.Tmpfs(t, "16m")
	outside := base + "/outside"
	must(t, os.Mkdir(outside, 0o755), os.WriteFile(outside+"/x", []byte("mine"), 0o600))
	want := treetest.Describe(t, outside)
	file := func(path string, fresh uint64) func(*frameWriter) {
		return func(w *frameWriter) { w.frame(frameFile, appendUints(tree.AppendString(nil, path), 0, fresh)) }
	}
	entry := func(e tree.Entry) func(*frameWriter) {
		return func(w *frameWriter) { w.frame(frameEntry, tree.AppendStamp(tree.AppendEntry(nil, &e), tree.Stamp{})) }
	}
	for _, c := range []struct {
		err   string
		write func(*frameWriter)
	}{
		{"not a path within", file("../../outside/x", 1)},
		{"not a path within", file(outside+"/x", 1)},
		{"no such file", file("link/x", 0)},
		{"no such file", file("link", 0)},
		{"did not produce the same files", file("link/x", 1)},
		{"in no directory", entry(tree.Entry{Path: "link/x", Kind: tree.Fifo})},
		{"cannot be a hard link", entry(tree.Entry{Path: "z", Kind: tree.Hardlink, Target: "link/x"})},
		{"not a path within", entry(tree.Entry{Path: "z", Kind: tree.Hardlink, Target: "../../outside/x"})},
		{"cannot be of kind", entry(tree.Entry{Path: tree.Root, Kind: tree.Symlink, Target: outside})},
		{"more than 255", entry(tree.Entry{Path: strings.Repeat("z", 256), Kind: tree.Fifo})},
		{"cannot be a symlink", entry(tree.Entry{Path: "z", Kind: tree.Symlink})},
		{"is missing", entry(tree.Entry{Path: "link", Kind: tree.Regular})},
		{"not in a file", func(w *frameWriter) { file("y", 1)(w); w.frame(frameHole, appendUints(nil, 1<<40, 1)) }},
		{"number of extents", func(w *frameWriter) { file("y", 1)(w); w.frame(frameData, appendUints(nil, 1<<40)) }},
		{"does not have the 5 bytes", func(w *frameWriter) {
			file("y", 1)(w)
			claimsGigabyte := appendUints(tree.AppendExtents(nil, []tree.Extent{{Range: tree.Range{Length: 5}}}), 1<<30)
			w.frame(frameCompressed, claimsGigabyte)
		}},
	} {
		for _, hasVersion := range []bool{true, false} {
			p := newPair(t, t.TempDir(), base+"/copy")
			must(t, os.Symlink(outside, p.src+"/link"))
			if p.sync("old"); !hasVersion {
				must(t, Release(p.dir))
				p.reopen()
			}
			var answer bytes.Buffer
			must(t, p.WriteIndex(t.Context(), new(bytes.Buffer), 0))
			w := newFrameWriter(&answer, p.offered)
			c.write(w)
			w.frame(frameEnd, appendUints(nil, 0, 0))
			must(t, w.Flush())
			if _, err := p.accept(answer.Bytes(), "new"); err == nil || !strings.Contains(err.Error(), c.err) {
				t.Errorf("got %v, want %q", err, c.err)
			}
			treetest.Same(t, outside, want)
		}
	}
}

func TestFullDisk(t *testing.T) {
	disk := treetest.Tmpfs(t, "2m")
	p := newPair(t, t.TempDir(), disk+"/copy")
	p.write("a", treetest.Bytes(1, 100<<10))
	p.sync("old")
	old := treetest.Describe(t, p.src)
	full := func(err error) {
		t.Helper()
		if !errors.Is(err, unix.ENOSPC) {
			t.Fatalf("got %v, want a full disk", err)
		}
	}
	// the first size is too large for the journal, the second for journal and tree together
	for _, size := range []int{3 << 20, 1200 << 10} {
		p.write("b", treetest.Bytes(2, size))
		_, err := p.accept(p.answer(SendOptions{}), "new")
		full(err)
		p.has("old", old)
	}

	p.write("b", treetest.Bytes(2, 500<<10))
	p.step = func() { // another program fills the disk once the commit has begun
		if _, err := os.Stat(p.path(commitName)); err == nil {
			_ = os.WriteFile(disk+"/other", make([]byte, 2<<20), 0o600)
		}
	}
	_, err := p.accept(p.answer(SendOptions{}), "new")
	if full(err); p.State().Version != "" || p.Check(t.Context()) == nil {
		t.Fatal("half a commit counts as whole")
	}
	_, err = Open(p.dir)
	full(err)
	must(t, os.Remove(disk+"/other"))
	p.reopen()
	p.has("new", treetest.Describe(t, p.src))
}

func TestModifiedDuringRound(t *testing.T) {
	p, answer, _ := changing(t, treetest.Tmpfs(t, "16m"))
	must(t, os.WriteFile(p.data+"/patched", []byte("other"), 0))
	if _, err := p.accept(answer, "new"); !errors.Is(err, ErrModified) || p.State().Version != "" {
		t.Fatalf("%v, %+v", err, p.State())
	}
	p.sync("new")
}
