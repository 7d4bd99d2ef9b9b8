package mirror

import (
	"bytes"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/testenv"
	"github.com/shoal-cluster/shoal/task/volume/tree"
	"github.com/shoal-cluster/shoal/task/volume/tree/treetest"
)

// renaming returns a replica at version "old" of a source whose files have since been renamed, and how much
// data must be transferred.
func renaming(t *testing.T, dir string) (p *pair, trees map[string][]string, travels int64) {
	must(t, os.RemoveAll(dir))
	p = newPair(t, t.TempDir(), dir)
	at := func(name string) string { return p.src + "/" + name }
	content := map[string][]byte{}
	for i, name := range []string{"wal/same", "wal/patched", "wal/cut", "wal/leaves", "linked", "reused"} {
		content[name] = treetest.Bytes(byte(i+1), 2*blockSize)
		p.write(name, content[name])
	}
	must(t, os.Link(at("linked"), at("z")))
	// The inodes are only recorded once the file timestamp clock has ticked.
	for begin := time.Now(); ; {
		p.sync("old")
		if !slices.ContainsFunc(p.index.files.Files(), func(f tree.File) bool { return f.Kind == tree.Regular && f.Stamp.Inode == 0 }) {
			break
		}
		testenv.Need(t, testenv.Variant("a file system with reliable timestamps", time.Since(begin) <= 5*time.Second))
	}
	trees = map[string][]string{"old": treetest.Describe(t, p.src)}

	content["wal/patched"][0]++
	p.write("wal/patched", content["wal/patched"])
	must(t, os.Truncate(at("wal/cut"), blockSize))
	for from, to := range map[string]string{
		"wal/same": "wal/a", "wal/patched": "wal/z", "wal/cut": "wal/short",
		"wal/leaves": "left", "linked": "still linked", "reused": "aside", // these are sent again
	} {
		must(t, os.Rename(at(from), at(to)))
	}
	must(t, os.Link(at("wal/a"), at("wal/b")), os.Mkdir(at("reused"), 0o755))
	trees["new"] = treetest.Describe(t, p.src)
	return p, trees, (1 + 3*2) * blockSize
}

func TestRenamedFilesDoNotTravel(t *testing.T) {
	p, _, want := renaming(t, t.TempDir())
	if sent := p.sync("new"); sent != want {
		t.Fatalf("sent %d bytes, want %d", sent, want)
	}
	// A replica without a version renames its files immediately.
	p, _, want = renaming(t, t.TempDir())
	must(t, os.Chmod(p.data+"/wal", 0o700))
	if sent := p.sync("new"); sent != want {
		t.Fatalf("to a modified copy: sent %d bytes, want %d", sent, want)
	}
}

func TestCrashWhileRenaming(t *testing.T) {
	dir, seen := treetest.Tmpfs(t, "16m")+"/copy", map[string]int{}
	for n, crashed := 0, true; crashed; n++ {
		p, trees, _ := renaming(t, dir)
		answer := p.answer(SendOptions{})
		crashed = crashes(n, func(step func()) {
			p.step = step
			_, err := p.accept(answer, "new")
			must(t, err)
		})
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

func TestModifiedFileIsNotRenamed(t *testing.T) {
	p, _, _ := renaming(t, t.TempDir())
	answer := p.answer(SendOptions{})
	must(t, os.WriteFile(p.data+"/wal/same", []byte("other"), 0))
	if _, err := p.accept(answer, "new"); !strings.Contains(fmt.Sprint(err), ErrModified.Error()) {
		t.Fatalf("got %v, want %v", err, ErrModified)
	}
	p.sync("new")
}

func TestImpossibleRenames(t *testing.T) {
	p, trees, _ := renaming(t, t.TempDir())
	for _, c := range []struct{ from, to, err string }{
		{"missing", "new", "cannot be renamed"},
		{"wal", "new", "cannot be renamed"},
		{"linked", "new", "cannot be renamed"},
		{"z", "new", "cannot be renamed"},
		{"reused", "wal/new", "cannot be renamed"},
		{"wal/same", "wal/cut", "cannot be renamed"},
		{"reused", "../new", "not a path within"},
		{"reused", "new", "is undone by a later change"},
	} {
		var answer bytes.Buffer
		must(t, p.WriteIndex(t.Context(), new(bytes.Buffer), 0))
		w := newFrameWriter(&answer, p.offered)
		w.frame(frameRename, tree.AppendString(tree.AppendString(nil, c.from), c.to))
		w.frame(frameEnd, appendUints(nil, 0, 0))
		must(t, w.Flush())
		if _, err := p.accept(answer.Bytes(), "new"); !strings.Contains(fmt.Sprint(err), c.err) {
			t.Errorf("%s to %s: got %v, want %q", c.from, c.to, err, c.err)
		}
		p.has("old", trees["old"])
	}
}
