package backup

import (
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/shoal-cluster/shoal/task/volume/tree"
	"github.com/shoal-cluster/shoal/task/volume/tree/treetest"
)

// readers returns the two functions that write a snapshot into a directory: restore and extract.
func readers(t *testing.T, r *Repository) map[string]func(string, ReadOptions) (Stats, error) {
	return map[string]func(string, ReadOptions) (Stats, error){
		"restore": func(dir string, o ReadOptions) (Stats, error) {
			_, stats, err := r.Restore(t.Context(), Latest, dir, o)
			return stats, err
		},
		"extract": func(dir string, o ReadOptions) (Stats, error) {
			done, err := r.Extract(t.Context(), Latest, dir, o)
			return done.Stats, err
		},
	}
}

// damageChunk changes a byte of a chunk in its pack.
func damageChunk(store *memory, x *index, id chunkID) {
	at := x.chunks[id]
	store.objects["db/"+at.pack.path()].data[at.offset+5] ^= 1
}

// namesIn returns the paths of all files below a directory, excluding directories.
func namesIn(t *testing.T, dir string) (names []string) {
	must(t, fs.WalkDir(os.DirFS(dir), ".", func(name string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			names = append(names, name)
		}
		return err
	}))
	return names
}

func content(t *testing.T, dir, name string) []byte {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(dir, name))
	must(t, err)
	return data
}

func TestPartialRead(t *testing.T) {
	store, dir := newMemory(), t.TempDir()
	r := open(t, store, testOptions)
	large, long := treetest.Bytes(1, 5<<20), strings.Repeat("n", maxName)
	write(t, dir, "db/large", large)
	write(t, dir, long, treetest.Bytes(2, 3<<20))
	write(t, dir, "small", []byte("lost"))
	write(t, dir, "whole", []byte("whole"))
	must(t, os.Link(filepath.Join(dir, "small"), filepath.Join(dir, "small-link")))
	backUp(t, r, dir)
	c, err := r.openSnapshot(t.Context(), Latest, ReadOptions{})
	must(t, err)
	for p, id := range c.fileExtents {
		if p.extent.Offset == 0 && p.file.Path != "whole" {
			damageChunk(store, c.index, id)
		}
	}
	// Reading must still work if the target refuses the writes that mark damaged data.
	r = r.on(&hooked{Store: store, hook: func(_ int, written string, do func() error) error {
		if written != "" {
			return errInjected
		}
		return do()
	}})
	for name, read := range readers(t, r) {
		to := t.TempDir()
		_, err := read(to, ReadOptions{})
		fails(t, err, ErrPartlyReadable, "lacks data of 3 files")
		if left := namesIn(t, to); name == "extract" && len(left) > 0 {
			t.Errorf("a failed extraction left %q", left)
		}
		to = t.TempDir()
		stats, err := read(to, ReadOptions{Partial: true})
		must(t, err)
		if got := namesIn(t, to); !slices.Equal(got, []string{"db/large" + DamagedSuffix, "whole"}) {
			t.Fatalf("%s wrote %q", name, got)
		}
		var missing []string
		for _, f := range stats.Damage.Files {
			missing = append(missing, f.Path)
		}
		if !slices.Equal(missing, []string{"db/large", long, "small", "small-link"}) {
			t.Fatalf("%s lists %q", name, missing)
		}
		lost := stats.Damage.Files[0].Lost
		if !bytes.Equal(content(t, to, "db/large"+DamagedSuffix), append(make([]byte, lost), large[lost:]...)) {
			t.Errorf("%s: the rest of the damaged file is wrong", name)
		}
	}
}

// TestSalvageManifest splits a manifest into three chunks at many different offsets, and simulates the loss
// of each chunk.
func TestSalvageManifest(t *testing.T) {
	store, dir := newMemory(), t.TempDir()
	r := open(t, store, testOptions)
	for i := range 30 {
		write(t, dir, fmt.Sprintf("photos/\x02%02d", i), fmt.Append(nil, "photo", i))
	}
	backUp(t, r, dir)
	c, err := r.openSnapshot(t.Context(), Latest, ReadOptions{})
	must(t, err)
	data := c.encode()
	for cut := len(data) / 3; cut < len(data)/3+200; cut++ {
		for lost := range 3 {
			parts := [][]byte{data[:cut], data[cut : cut+len(data)/3], data[cut+len(data)/3:]}
			parts[lost] = nil
			m := salvageManifest(parts, c.index)
			if len(m.files) < len(c.files)/2 {
				t.Fatalf("cut at %d, chunk %d lost: only %d entries", cut, lost, len(m.files))
			}
			for _, f := range m.files {
				if !slices.ContainsFunc(c.files, func(o tree.File) bool { return o.Equal(&f.Entry) && slices.Equal(o.Extents, f.Extents) }) {
					t.Fatalf("cut at %d, chunk %d lost: invented %+v", cut, lost, f)
				}
			}
		}
	}
}

func TestPartialReadOfADamagedManifest(t *testing.T) {
	store, dir := newMemory(), t.TempDir()
	r := open(t, store, testOptions)
	// Long paths make a manifest that is larger than one chunk.
	deep := strings.Repeat(strings.Repeat("d", 250)+"/", 12)
	const files = 800
	for i := range files {
		write(t, dir, fmt.Sprint(deep, i), fmt.Append(nil, i))
	}
	backUp(t, r, dir)
	s, err := r.readRecord(t.Context(), Latest)
	must(t, err)
	x, err := r.loadIndex(t.Context())
	must(t, err)
	damageChunk(store, x, splitIDs(s.Manifest)[0])
	for name, read := range readers(t, r) {
		_, err := read(t.TempDir(), ReadOptions{})
		fails(t, err, ErrPartlyReadable, "list of files")
		to := t.TempDir()
		stats, err := read(to, ReadOptions{Partial: true})
		must(t, err)
		got := namesIn(t, to)
		if len(got) == 0 || len(got)+stats.Damage.Unlisted < files {
			t.Fatalf("%s wrote %d files, and says that %d are lost", name, len(got), stats.Damage.Unlisted)
		}
		if data := content(t, to, got[0]); string(data) != filepath.Base(got[0]) {
			t.Errorf("%s: file %s has %q", name, filepath.Base(got[0]), data)
		}
	}
}

func TestExtract(t *testing.T) {
	r, dir := open(t, newMemory(), testOptions), t.TempDir()
	for _, name := range []string{"a/first", "b/one.sql", "b/two.txt", "b/[x]", "bb"} {
		write(t, dir, name, []byte(name))
	}
	write(t, dir, "b/empty", nil)
	in := func(name string) string { return filepath.Join(dir, name) }
	must(t, os.Link(in("a/first"), in("b/link1")), os.Link(in("a/first"), in("b/link2")))
	must(t, os.Symlink("/etc/passwd", in("b/symlink")), os.Chmod(in("b/one.sql"), 0o440|fs.ModeSetgid))
	want := treetest.Describe(t, in("b"))
	must(t, syscall.Mkfifo(in("a/pipe"), 0o600))
	backUp(t, r, dir)
	for patterns, names := range map[string]string{
		"/b/":          "b/[x] b/empty b/link1 b/link2 b/one.sql b/symlink b/two.txt",
		"*/*.sql ./bb": "b/one.sql bb",
		"b/[x]":        "b/[x]",
		"a":            "a/first",
	} {
		to := filepath.Join(t.TempDir(), "new")
		done, err := r.Extract(t.Context(), Latest, to, ReadOptions{Paths: strings.Fields(patterns)})
		must(t, err)
		if got := strings.Join(namesIn(t, to), " "); got != names || (done.Special == 1) != (patterns == "a") {
			t.Errorf("%q gives %q, %+v", patterns, got, done)
		}
		if patterns == "/b/" {
			treetest.Same(t, filepath.Join(to, "b"), want)
		}
	}
	_, err := r.Extract(t.Context(), Latest, t.TempDir(), ReadOptions{Paths: []string{"b", "../c"}})
	fails(t, err, ErrNoFile, `"../c"`)
	_, err = r.Extract(t.Context(), Latest, dir, ReadOptions{})
	fails(t, err, nil, "empty directory")
	restores(t, r, Latest, dir)
}

// Random bytes, such as a chunk ID, can look like the start of an entry whose extended attribute contains many real entries.
func TestSalvageManifestAfterFalseStart(t *testing.T) {
	dir := t.TempDir()
	r := open(t, newMemory(), testOptions)
	for i := range 30 {
		write(t, dir, fmt.Sprintf("photo%02d", i), fmt.Append(nil, "photo", i))
	}
	backUp(t, r, dir)
	c, err := r.openSnapshot(t.Context(), Latest, ReadOptions{})
	must(t, err)
	data := c.encode()
	hidden := len(tree.AppendEntry(manifest{c.files[:20], c.chunks}.encode(), &c.files[20].Entry))
	falseEntry := c.files[20].Entry
	falseEntry.Xattrs = []tree.Xattr{{Name: "user.false", Value: data[:hidden]}}
	afterLoss := append(tree.AppendEntry(nil, &falseEntry), data[hidden:]...)

	// The root directory has no chunk, so the first file is the first entry that can be recognized.
	if got, want := len(salvageManifest([][]byte{nil, afterLoss}, c.index).files), len(c.files)-2; got != want {
		t.Errorf("%d entries were salvaged, want %d", got, want)
	}
}
