package projectfiles

import (
	"archive/tar"
	"bytes"
	"cmp"
	"compress/gzip"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/testenv"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// archive packs headers. The content of a regular file is given as its Linkname.
func archive(t *testing.T, headers ...tar.Header) [][]byte {
	t.Helper()
	var out bytes.Buffer
	z := gzip.NewWriter(&out)
	w := tar.NewWriter(z)
	for _, h := range headers {
		content := ""
		if h.Typeflag == tar.TypeReg && h.Size == 0 {
			content, h.Linkname, h.Size = h.Linkname, "", int64(len(h.Linkname))
		}
		h.Uid, h.Gid = os.Getuid(), os.Getgid()
		check(t, w.WriteHeader(&h))
		_, err := w.Write([]byte(content))
		check(t, err)
	}
	_ = w.Close() // Close fails if a header promises more data than it has, which some tests intend.
	check(t, z.Close())
	return [][]byte{out.Bytes()}
}

func dir(name string) tar.Header { return tar.Header{Name: name, Typeflag: tar.TypeDir, Mode: 0o755} }

func file(name, content string) tar.Header {
	return tar.Header{Name: name, Typeflag: tar.TypeReg, Mode: 0o644, Linkname: content}
}

// node plays the part of the executor.
type node struct {
	*Store
	t *testing.T
}

func newNode(t *testing.T) node { return node{Store: New(t.TempDir()), t: t} }

func (n node) prepare(r Request) Copy {
	n.t.Helper()
	r.Mount.Source = "./conf"
	r.Folder = cmp.Or(r.Folder, api.ProjectFolder("shop", "", r.Mount))
	made, release, err := n.Prepare(r)
	release()
	check(n.t, err)
	return made
}

// create prepares a directory with a.conf, which has the given content, and b.conf.
func (n node) create(content string) Copy {
	n.t.Helper()
	return n.prepare(Request{Parts: archive(n.t, dir("root"), file("root/a.conf", content), file("root/b.conf", "b"))})
}

func (n node) start(c Copy) Copy {
	n.t.Helper()
	release, err := n.Activate([]string{"/other", c.Path})
	release()
	check(n.t, err)
	return c
}

func (n node) collect(running map[string]bool) {
	n.t.Helper()
	n.BeginCollect()
	check(n.t, n.Collect(running))
}

func (n node) write(c Copy, name, content string) {
	n.t.Helper()
	check(n.t, os.MkdirAll(filepath.Dir(filepath.Join(c.Path, name)), 0o700))
	check(n.t, os.WriteFile(filepath.Join(c.Path, name), []byte(content), 0o600))
}

// has compares the regular files below a path with a list such as "a=1 b=2".
func (n node) has(path, want string) {
	n.t.Helper()
	files := map[string]bool{}
	check(n.t, filepath.WalkDir(path, func(name string, e fs.DirEntry, err error) error {
		if err != nil || !e.Type().IsRegular() {
			return err
		}
		content, err := os.ReadFile(name)
		files[filepath.Base(name)+"="+string(content)] = true
		return err
	}))
	if got := strings.Join(slices.Sorted(maps.Keys(files)), " "); got != want {
		n.t.Errorf("the files are %q, want %q", got, want)
	}
}

func TestModesAndSymlinksAreKept(t *testing.T) {
	n := newNode(t)
	script := file("root/run.sh", "x")
	script.Mode = 0o6750
	made := n.prepare(Request{
		Parts:  archive(t, dir("root"), dir("root/empty"), script, tar.Header{Name: "root/link", Typeflag: tar.TypeSymlink, Linkname: "/etc"}),
		Nested: []Mountpoint{{Path: "a/modules"}, {Path: "key", IsFile: true}, {Path: "link/escaped"}},
	})
	for name, want := range map[string]fs.FileMode{"run.sh": 0o750, "empty": fs.ModeDir | 0o755, "link": fs.ModeSymlink | 0o777} {
		if info, err := os.Lstat(filepath.Join(made.Path, name)); err != nil || info.Mode() != want {
			t.Errorf("%s: %v, %v", name, info, err)
		}
	}
	n.has(made.Path, "key= run.sh=x")
	n.has(filepath.Join(made.Path, "a/modules"), "")

	n.start(made)
	n.collect(nil)
	if left, _ := os.ReadDir(n.dir); len(left) > 0 {
		t.Errorf("unused files without changes remain: %v", left)
	}
}

func TestInvalidArchivesAreRefused(t *testing.T) {
	outside := t.TempDir()
	link := tar.Header{Name: "root/link", Typeflag: tar.TypeSymlink, Linkname: outside}
	for name, parts := range map[string][][]byte{
		"no gzip":         {[]byte("text")},
		"empty":           archive(t),
		"absolute":        archive(t, dir("root"), file(outside+"/x", "")),
		"parent":          archive(t, dir("root"), file("root/../x", "")),
		"only parent":     archive(t, dir("root"), dir("root/..")),
		"through symlink": archive(t, dir("root"), link, file("root/link/x", "")),
		"over symlink":    archive(t, dir("root"), link, file("root/link", "")),
		"root symlink":    archive(t, tar.Header{Name: "root", Typeflag: tar.TypeSymlink, Linkname: outside}),
		"hard link":       archive(t, dir("root"), tar.Header{Name: "root/x", Typeflag: tar.TypeLink, Linkname: "../state.json"}),
		"device":          archive(t, dir("root"), tar.Header{Name: "root/x", Typeflag: tar.TypeChar}),
		"too large":       archive(t, tar.Header{Name: "root", Typeflag: tar.TypeReg, Size: api.MaxProjectBytes + 1}),
		"truncated":       archive(t, tar.Header{Name: "root", Typeflag: tar.TypeReg, Size: 100}),
	} {
		_, release, err := newNode(t).Prepare(Request{Parts: parts})
		release()
		if !errors.Is(err, ErrInvalid) {
			t.Errorf("%s: got %v", name, err)
		}
	}
	if left, _ := os.ReadDir(outside); len(left) > 0 {
		t.Errorf("written outside: %v", left)
	}
}

func TestWrittenFilesSurviveUpdateAndRollback(t *testing.T) {
	n := newNode(t)
	v1 := n.start(n.create("1"))
	n.write(v1, "cache/early", "e")
	n.write(v1, "gone", "g")
	n.write(v1, "a.conf", "1") // The same content is no change.
	check(t, os.Chmod(filepath.Join(v1.Path, "b.conf"), 0o600))
	v2 := n.create("2")
	n.write(v1, "prepared", "p")
	n.start(v2)
	n.has(v2.Path, "a.conf=2 b.conf=b early=e gone=g prepared=p")
	if info, err := os.Stat(filepath.Join(v2.Path, "b.conf")); err != nil || info.Mode() != 0o600 || v2.Warning.Text != "" {
		t.Errorf("b.conf: %v, %v; warning %q", info, err, v2.Warning.Text)
	}

	// Both versions run for a while.
	n.write(v1, "late", "l")
	n.write(v1, "prepared", "q")
	n.write(v2, "gone", "changed")
	check(t, os.Remove(filepath.Join(v2.Path, "gone")))
	n.collect(map[string]bool{v1.Path: false, v2.Path: true})
	n.has(v2.Path, "a.conf=2 b.conf=b early=e late=l prepared=q")

	check(t, os.Remove(filepath.Join(v2.Path, "late")))
	n.has(n.start(n.create("1")).Path, "a.conf=1 b.conf=b early=e prepared=q")

	// The stack is removed, the daemon restarts, and the stack is deployed again.
	n.collect(nil)
	if _, err := os.Stat(v2.Path); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the unused copy remains: %v", err)
	}
	n.Store = New(n.dir)
	n.collect(nil)
	n.has(n.start(n.create("3")).Path, "a.conf=3 b.conf=b early=e prepared=q")
}

func TestChangedFileHidesNewerVersion(t *testing.T) {
	n := newNode(t)
	v1 := n.start(n.create("1"))
	n.write(v1, "a.conf", "mine")
	n.write(v1, "b.conf", "mine too")
	if warning := n.create("1").Warning.Text; warning != "" {
		t.Errorf("a restart warns: %s", warning)
	}
	for _, content := range []string{"2", "2", "3"} {
		next := n.start(n.create(content))
		n.has(next.Path, "a.conf=mine b.conf=mine too")
		if next.Warning.Code != api.ReasonHiddenFiles || !strings.HasPrefix(next.Warning.Text, api.HiddenFilesNotice) || !strings.Contains(next.Warning.Text, "a.conf") || strings.Contains(next.Warning.Text, "b.conf") {
			t.Errorf("version %s warns: %q", content, next.Warning.Text)
		}
	}

	check(t, os.Remove(filepath.Join(n.create("3").Path, "a.conf")))
	again := n.start(n.create("3"))
	n.has(again.Path, "a.conf=3 b.conf=mine too")
	if again.Warning.Text != "" {
		t.Errorf("the warning remains: %s", again.Warning.Text)
	}
}

func TestSingleFile(t *testing.T) {
	n := newNode(t)
	version := func(content string) Copy {
		return n.start(n.prepare(Request{Parts: archive(t, file("root", content))}))
	}
	version("1")
	v2 := version("2")
	n.has(v2.Path, filepath.Base(v2.Path)+"=2")
	n.write(v2, "", "mine")
	v3 := version("3")
	n.has(v3.Path, filepath.Base(v3.Path)+"=mine")
	check(t, os.Remove(v3.Path))
	n.has(version("3").Path, filepath.Base(v3.Path)+"=3")
}

func TestFailedUpdateKeepsBothWrites(t *testing.T) {
	n := newNode(t)
	v1 := n.start(n.create("1"))
	v2 := n.start(n.create("2"))
	n.write(v1, "db", "old")
	n.write(v2, "db", "new")
	n.write(v2, "log", "crash")
	n.collect(map[string]bool{v1.Path: true})
	n.has(v1.Path, "a.conf=1 b.conf=b db=old log=crash")
	n.has(filepath.Join(filepath.Dir(v1.Path), conflictsDir), "db=new")
	if warning := n.create("1").Warning.Text; !strings.Contains(warning, conflictsDir) {
		t.Errorf("the warning is %q", warning)
	}
}

func TestWrittenDirectoryIsNotCarriedThroughSymlink(t *testing.T) {
	n, outside := newNode(t), t.TempDir()
	n.write(n.start(n.create("1")), "cache/x", "x")
	link := tar.Header{Name: "root/cache", Typeflag: tar.TypeSymlink, Linkname: outside}
	next := n.start(n.prepare(Request{Parts: archive(t, dir("root"), link)}))
	n.has(outside, "")
	n.has(filepath.Join(filepath.Dir(next.Path), conflictsDir), "x=x")
}

func TestLeakedMountIsLeftAlone(t *testing.T) {
	testenv.Need(t, testenv.Root)
	n, volume := newNode(t), t.TempDir()
	v1 := n.start(n.prepare(Request{Parts: archive(t, dir("root"), dir("root/data"))}))
	n.write(Copy{Path: volume}, "db", "rows")
	at := filepath.Join(v1.Path, "data")
	check(t, unix.Mount(volume, at, "", unix.MS_BIND, ""))
	defer func() { check(t, unix.Unmount(at, unix.MNT_DETACH)) }()
	n.has(n.start(n.create("2")).Path, "a.conf=2 b.conf=b")
	n.collect(nil)
	n.has(volume, "db=rows")
}

func TestOwnersDoNotShareFiles(t *testing.T) {
	n := newNode(t)
	parts := archive(t, dir("root"))
	n.write(n.start(n.prepare(Request{Parts: parts})), "secret", "s")
	n.has(n.start(n.prepare(Request{Folder: api.ProjectFolder("blog", "", confMount), Parts: parts})).Path, "")
	n.has(n.start(n.prepare(Request{Parts: parts, Mount: api.ProjectMount{Unwritten: true}})).Path, "")
	n.has(n.start(n.prepare(Request{Parts: parts, Mount: api.ProjectMount{Preview: "later"}})).Path, "")
}

func TestCollectSparesContainersThatTheListMisses(t *testing.T) {
	n := newNode(t)
	n.BeginCollect()
	made := n.create("1")
	check(t, n.Collect(nil))
	n.has(made.Path, "a.conf=1 b.conf=b")
}
