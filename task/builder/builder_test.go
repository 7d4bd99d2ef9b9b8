package builder

import (
	"archive/tar"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tonistiigi/fsutil"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/buildcontext"
)

// rig is a test fixture with a build node whose fake engine reads the whole build context, and a client's
// source directory.
type rig struct {
	*Builder
	t     *testing.T
	dir   string
	free  uint64
	files *Files
	got   map[string]string // the file contents that the engine read, keyed by path
	// listed is called between listing the files and sending them.
	listed  func()
	tag     string            // the image tag of the next build; "" generates a new tag
	images  map[string]string // the engine's image IDs, keyed by image name
	options api.BuildOptions
	records []CacheRecord // the engine's build cache
}

func newRig(t *testing.T, files map[string]string) *rig {
	r := &rig{t: t, dir: t.TempDir(), free: 1 << 40, listed: func() {}, images: map[string]string{}}
	r.Builder = New(Config{Engine: r, Dir: filepath.Join(t.TempDir(), "builds"), Contexts: t.TempDir(), Log: zap.NewNop(), Disk: func(string) (api.FileSystem, error) {
		return api.FileSystem{Free: r.free}, nil
	}})
	for name, text := range files {
		r.write(name, text)
	}
	return r
}

func (r *rig) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *rig) write(name, text string) {
	path := filepath.Join(r.dir, name)
	r.must(os.MkdirAll(filepath.Dir(path), 0o755))
	r.must(os.WriteFile(path, []byte(text), 0o644))
}

func (r *rig) Build(_ context.Context, job Job, _ io.Writer) (string, error) {
	var archive bytes.Buffer
	if err := job.Files.WriteArchive(tar.NewWriter(&archive), nil); err != nil {
		return "", err
	}
	r.files, r.got = job.Files, map[string]string{}
	for entries := tar.NewReader(&archive); ; {
		h, err := entries.Next()
		if err != nil {
			r.images[job.Image()] = "sha256:" + api.NewID()
			return r.images[job.Image()], nil
		}
		if text, _ := io.ReadAll(entries); h.Typeflag != tar.TypeDir {
			r.got[h.Name] = string(text) + h.Linkname
		}
	}
}

func (r *rig) Image(_ context.Context, name string, _ []string) (api.NodeImage, error) {
	return api.NodeImage{ID: r.images[name]}, nil
}

// build runs a build, and returns the paths of the files that the node requested from the client, and the
// build's result.
func (r *rig) build(stack string) (asked string, result api.BuildResult) {
	r.t.Helper()
	files, err := buildcontext.Read(r.t.Context(), r.dir, "")
	r.must(err)
	r.listed()
	in, to := io.Pipe()
	from, out := io.Pipe()
	go func() { out.CloseWithError(r.Serve(r.t.Context(), in, out)) }()
	request := api.BuildRequest{BuildSubject: api.BuildSubject{Stack: stack}, BuildOptions: r.options, Context: "web", Tag: cmp.Or(r.tag, api.NewBuildTag())}
	r.must(api.WriteFrameJSON(to, api.FrameOptions, request))
	upload := files.NewUpload(to)
	r.must(upload.List())
	var wanted []int
	for {
		kind, payload, err := api.ReadFrame(from)
		r.must(err)
		switch kind {
		case api.FrameWanted:
			r.must(json.Unmarshal(payload, &wanted))
		case api.FrameEOF:
			// fails if the node already has all files and stops reading; the build result shows any real error
			_ = upload.Contents(wanted, func(int64) {})
		case api.FrameResult:
			r.must(json.Unmarshal(payload, &result))
			for _, i := range wanted {
				asked += files.Files[i].Path + " "
			}
			return strings.TrimSpace(asked), result
		}
	}
}

func (r *rig) asksFor(stack, want string) {
	r.t.Helper()
	if asked, result := r.build(stack); asked != want || result.Error != "" {
		r.t.Fatalf("the node asked for %q, not %q: %+v", asked, want, result)
	}
}

func TestOnlyNewContentsAreSent(t *testing.T) {
	want := map[string]string{"a/b": "one", "a/copy": "one", "a-b": "two", "empty": ""}
	r := newRig(t, want)
	r.must(os.Symlink("/etc/passwd", filepath.Join(r.dir, "link")))
	want["link"] = "/etc/passwd"
	r.asksFor("shop", "a/b a-b")
	if !maps.Equal(r.got, want) {
		t.Errorf("the engine got %v", r.got)
	}
	before := r.files.times

	r.write("a/b", "one")
	r.write("a/copy", "two") // the node has already cached this content, and it has the same size as the old content
	r.write("a-b", "new")
	r.asksFor("shop", "a-b")
	if now := r.files.times; now["a/b"] != before["a/b"] || now["a/copy"].Time <= before["a/copy"].Time {
		t.Errorf("exactly the changed files must have a later time: %v, was %v", now, before)
	}

	r.asksFor("blog", "a/b a/copy a-b") // another stack must upload all files, so that it learns nothing about this stack's files
	r.write("a-b", "one")
	r.asksFor("shop", "")
	if kept := r.cache.contents(cacheKey("shop", "web")); len(kept) != 3 {
		t.Errorf("two contents and the times should be left: %v", kept)
	}
}

func TestDamagedContentIsSentAgain(t *testing.T) {
	r := newRig(t, map[string]string{"a": "one"})
	r.asksFor("shop", "a")
	r.must(os.WriteFile(filepath.Join(r.cache.dir, cacheKey("shop", "web"), r.files.list[0].Hash), []byte("\x00\x00\x00"), 0o600))
	if _, result := r.build("shop"); !result.Retry {
		t.Errorf("got %+v", result)
	}
	r.asksFor("shop", "a")
}

func TestRefusedUploads(t *testing.T) {
	r := newRig(t, map[string]string{"a": "one"})
	r.listed = func() { r.write("a", "two") }
	if _, result := r.build("shop"); result.Retry || !strings.Contains(result.Error, "a changed while it was sent") {
		t.Errorf("got %+v", result)
	}
	r.free = 1 << 20
	if asked, result := r.build("shop"); asked != "" || !strings.Contains(result.Error, "its disk has 1MiB free") {
		t.Errorf("asked for %q: %+v", asked, result)
	}
}

func TestSmallFilesTakeBlocks(t *testing.T) {
	r := newRig(t, map[string]string{"a": "1", "b": "2"})
	r.free = spareBytes + blockSize
	if asked, result := r.build("shop"); asked != "" || !strings.Contains(result.Error, "8KiB of new files") {
		t.Errorf("asked for %q: %+v", asked, result)
	}
}

func TestWaitingBuildsReceiveNothing(t *testing.T) {
	r := newRig(t, nil)
	for range maxConcurrentBuilds {
		r.slots <- struct{}{}
	}
	var request bytes.Buffer
	r.must(api.WriteFrameJSON(&request, api.FrameOptions, api.BuildRequest{}))
	from, out := io.Pipe()
	defer from.Close()
	go func() { out.CloseWithError(r.Serve(t.Context(), io.NopCloser(&request), out)) }()
	var payload []byte
	for len(payload) == 0 {
		var err error
		_, payload, err = api.ReadFrame(from)
		r.must(err)
	}
	if !strings.HasPrefix(string(payload), "Waiting: this node runs") {
		t.Errorf("it has read on after the request: %s", payload)
	}
}

func TestValidate(t *testing.T) {
	hash := strings.Repeat("a", 64)
	file := func(path string, size int64) api.BuildFile { return api.BuildFile{Path: path, Hash: hash, Size: size} }
	for want, list := range map[string][]api.BuildFile{
		`"../a" of the context is not a path`:                     {file("../a", 1)},
		`"/a" of the context is not a path`:                       {file("/a", 1)},
		`"a" of the context is out of`:                            {file("a", 1), file("a", 1)},
		`"l/a" of the context is out of`:                          {{Path: "l", Mode: fs.ModeSymlink, Link: "/"}, file("l/a", 1)},
		`"d" of the context is not a file, a directory or a link`: {{Path: "d", Mode: fs.ModeDevice}},
		`"h" of the context is not a file, a directory or a link`: {{Path: "h", Hash: hash, Link: "a"}},

		`has no SHA-256`:                    {{Path: "a", Size: 1, Hash: "../" + hash[3:]}},
		`"b" of the context has a wrong`:    {file("a", 1), file("b", 2)},
		`"b" of the context makes it large`: {file("a", 3<<30), file("b", 3<<30)},
	} {
		if err := validate(list); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func TestTrim(t *testing.T) {
	r := newRig(t, map[string]string{"a": "one"})
	now := time.Now()
	stacks := []string{"busy", "old", "new"}
	for i, stack := range stacks {
		r.asksFor(stack, "a")
		r.must(os.Chtimes(filepath.Join(r.cache.dir, cacheKey(stack, "web")), now, now.Add(time.Duration(i)*time.Hour)))
	}
	left := func() string {
		return strings.Join(slices.DeleteFunc(slices.Clone(stacks), func(s string) bool { return r.LastUsed(s, "web").IsZero() }), " ")
	}
	release, _ := r.cache.tryHold(cacheKey("busy", "web"))
	r.cache.limit = 6 * blockSize
	if r.cache.trim(0, now); left() != "busy old new" {
		t.Errorf("with room, these are left: %s", left())
	}
	if r.cache.trim(1, now); left() != "busy new" {
		t.Errorf("without room, these are left: %s", left())
	}
	release()
	if r.cache.trim(0, now.Add(maxAge+time.Minute)); left() != "new" {
		t.Errorf("later, these are left: %s", left())
	}
}

// TestWalkServesFilters checks filtered walks of a build context. BuildKit requests the paths that a
// Dockerfile copies, and the targets of their symbolic links.
func TestWalkServesFilters(t *testing.T) {
	r := newRig(t, map[string]string{"a/x": "1", "a/y": "2", "a.txt": "3", "b/c/z": "4", "b/other": "5"})
	r.must(os.Symlink("b/c", filepath.Join(r.dir, "link")))
	r.build("shop")
	for follow, want := range map[string]string{"a": "a a/x a/y", "link": "b b/c b/c/z link", "*.txt": "a.txt", "a/*": "a a/x a/y", "none": ""} {
		some, err := fsutil.NewFilterFS(r.files, &fsutil.FilterOpt{FollowPaths: []string{follow}})
		r.must(err)
		var got []string
		r.must(some.Walk(t.Context(), "/", func(path string, _ fs.DirEntry, err error) error {
			got = append(got, path)
			return err
		}))
		if strings.Join(got, " ") != want {
			t.Errorf("%s: got %v, want %s", follow, got, want)
		}
	}
}

func TestNodeHashesWhatItReceived(t *testing.T) {
	r := newRig(t, nil)
	r.options = api.BuildOptions{Dockerfile: "# Latin-1: \xe4\nFROM scratch", Args: map[string]string{}}
	seen := map[string]bool{}
	for _, content := range []string{"one", "two", ""} { // the first build context is empty
		files, err := buildcontext.Read(t.Context(), r.dir, "")
		r.must(err)
		want := files.Inputs(r.options, []string{})
		if _, result := r.build("shop"); result.Inputs != want || seen[want] {
			t.Errorf("the client has %s, the node %+v, and earlier builds %v", want, result, seen)
		}
		seen[want] = true
		r.write("a", content)
	}
}
