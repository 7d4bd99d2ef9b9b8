package git

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/go-git/go-git/v5/plumbing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/outbound"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/internal/test/gitserver"
	"github.com/shoal-cluster/shoal/service/git/placeholder"
)

// pin commits a submodule without cloning it.
func pin(r *gitserver.Repository, dir, address, commit string) string {
	r.Git("config", "--file", ".gitmodules", "submodule."+dir+".path", dir)
	r.Git("config", "--file", ".gitmodules", "submodule."+dir+".url", address)
	r.Git("add", ".gitmodules")
	r.Git("update-index", "--add", "--cacheinfo", "160000,"+commit+","+dir)
	r.Git("commit", "--message", "add "+dir)
	return r.Git("rev-parse", "HEAD")
}

func lacks(t *testing.T, found api.GitCommit, dir string, want map[string]string) {
	t.Helper()
	for _, u := range found.Unfetched {
		if reason, ok := want[u.Path]; !ok || !strings.Contains(u.Reason, reason) {
			t.Errorf("%s: got %q, want %q", u.Path, u.Reason, reason)
		}
		if placeholder.KindAt(filepath.Join(dir, u.Path, "below")) != u.Kind {
			t.Errorf("%s is no placeholder", u.Path)
		}
	}
	if len(found.Unfetched) != len(want) {
		t.Errorf("got %+v, want %v", found.Unfetched, want)
	}
}

// publicServer serves a repository without credentials at another origin. It fails the test if it gets any.
func publicServer(t *testing.T, r *gitserver.Repository) string {
	l := listen(t)
	dir := r.ServeHTTP(l)
	server := httptest.NewServer(&httputil.ReverseProxy{Rewrite: func(p *httputil.ProxyRequest) {
		if p.In.Header.Get("Authorization") != "" {
			t.Error("credentials were sent to another origin")
		}
		p.SetURL(&url.URL{Scheme: "http", Host: l.Addr().String()})
		p.Out.SetBasicAuth("", gitserver.Token)
	}})
	t.Cleanup(server.Close)
	return server.URL + dir
}

func TestSubmodules(t *testing.T) {
	r, f := overHTTP(t)
	public := gitserver.New(t)
	icons := public.Commit("first", "icon", "1")
	private, other := overHTTP(t)

	theme := r.Sibling("theme.git")
	theme.Commit("first", "style.css", "old", "logo.png", r.AddLFS("a picture"))
	pinned := pin(theme, "icons", publicServer(t, public), icons)
	theme.Commit("later", "style.css", "new")

	r.Commit("first", "v", "1")
	pin(r, "web/theme", "../theme.git", pinned)
	pin(r, "lost", "../theme.git", strings.Repeat("1", 40))
	pin(r, "private", other.URL, private.Commit("first"))
	pin(r, "local", public.Dir, icons)
	r.Git("update-index", "--add", "--cacheinfo", "160000,"+icons+",unlisted")
	r.Git("config", "--file", ".gitmodules", "submodule.skipped.update", "none")
	pin(r, "skipped", "../none.git", icons)

	found, dir := fetched(t, f)
	has(t, dir, "web/theme/style.css", "old")
	has(t, dir, "web/theme/logo.png", "a picture")
	has(t, dir, "web/theme/icons/icon", "1")
	if entries, err := os.ReadDir(dir + "/skipped"); err != nil || len(entries) > 0 {
		t.Errorf("update=none: %v, %v", entries, err)
	}
	lacks(t, found, dir, map[string]string{
		"lost": "does not have commit 1111111", "private": "asks for credentials", "local": "must be https://", "unlisted": "no URL",
	})
}

// Over SSH, git's default is to send only the tips of branches and tags.
func TestSubmoduleAndLFSOverSSH(t *testing.T) {
	r, web := overHTTP(t)
	l := listen(t)
	r.LFSURL = web.URL + "/info/lfs"
	key, _ := r.ServeSSH(l)
	old := r.Commit("first", "v", "1")
	r.Commit("second", "v", "2", "video", r.AddLFS("a video"))
	pin(r, "old", "./", old)
	found, dir := fetched(t, api.GitFetch{URL: "ssh://git@" + l.Addr().String() + "/shop.git", Credentials: secret.NewBytes(key)})
	has(t, dir, "old/v", "1")
	has(t, dir, "video", "a video")
	lacks(t, found, dir, nil)
}

func TestSubmoduleRequest(t *testing.T) {
	const overHTTPS, overSSH = "https://git.test/team/shop.git", "git@git.test:team/shop.git"
	for _, c := range []struct {
		main, address, want string
		credentials         bool
	}{
		{overHTTPS, "../theme.git", "https://git.test/team/theme.git", true},
		{overHTTPS + "/", "../../other/theme", "https://git.test/other/theme", true},
		{overHTTPS, "https://GIT.test:443/a", "https://GIT.test:443/a", true},
		{overHTTPS, "git@git.test:a/b.git", "https://git.test/a/b.git", true},
		{overHTTPS, "git@other.test:a/b.git", "https://other.test/a/b.git", false},
		{overHTTPS, "http://git.test/a", "http://git.test/a", false},
		{overHTTPS, "https://git.test:8443/a", "https://git.test:8443/a", false},
		{overHTTPS, "https://sub.git.test/a", "https://sub.git.test/a", false},
		{overHTTPS, "../../../a", "", false},
		{overHTTPS, "file:///srv/a", "", false},
		{overSSH, "../theme.git", "git@git.test:team/theme.git", true},
		{overSSH, "ssh://git@git.test/a", "ssh://git@git.test/a", true},
		{overSSH, "https://git.test/a", "https://git.test/a", false},
		{overSSH, "git@other.test:a", "https://other.test/a", false},
	} {
		got, err := submoduleRequest(api.GitFetch{URL: c.main, Credentials: secret.NewBytes([]byte("x")), Guarded: true}, c.main, c.address)
		if got.URL != c.want || got.Credentials.IsZero() == c.credentials || got.Guarded != (err == nil) {
			t.Errorf("%+v: got %+v, %v", c, got, err)
		}
	}
}

func pointerTo(content string, size int) string {
	return fmt.Sprintf("%soid sha256:%x\nsize %d\n", lfsPointer, sha256.Sum256([]byte(content)), size)
}

func TestLFS(t *testing.T) {
	r, f := overHTTP(t)
	files := []string{
		"tool", r.AddLFS("a program"), "copy", r.AddLFS("a program"), "windows", strings.ReplaceAll(r.AddLFS("text"), "\n", "\r\n"),
		"lost", pointerTo("lost", 4), "short", pointerTo("text", 3), "huge", pointerTo("huge", maxBytes), "broken", lfsPointer + "size 1\n",
	}
	for i := range lfsBatchSize {
		files = append(files, fmt.Sprint("many/", i), r.AddLFS(fmt.Sprint(i)))
	}
	r.Commit("first", files...)
	r.Git("update-index", "--chmod=+x", "tool")
	r.Git("commit", "--message", "second")
	found, dir := fetched(t, f)
	for name, want := range map[string]string{"tool": "a program", "copy": "a program", "windows": "text", "many/99": "99"} {
		has(t, dir, name, want)
	}
	if info, err := os.Stat(dir + "/tool"); err != nil || info.Mode()&0o111 == 0 {
		t.Errorf("tool: %v, %v", info, err)
	}
	lacks(t, found, dir, map[string]string{"lost": "does not have it", "short": "hash of the pointer", "huge": "too large", "broken": "malformed"})
}

func TestLFSAtAnotherOrigin(t *testing.T) {
	storage := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
		if q.Header.Get("Authorization")+q.Header.Get("X-Ticket") != "" {
			t.Errorf("a redirect has passed on the headers %v", q.Header)
		}
		fmt.Fprint(w, "good")
	}))
	defer storage.Close()
	var requests atomic.Int32
	lfs := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
		requests.Add(1)
		var asked struct{ Objects []lfsObject }
		switch {
		case path.Base(q.URL.Path) != "batch" && q.Header.Get("X-Ticket") == "1":
			http.Redirect(w, q, storage.URL, http.StatusFound)
		case q.Header.Get("Authorization") != "" || json.NewDecoder(q.Body).Decode(&asked) != nil:
			t.Errorf("unexpected request with the headers %v", q.Header)
		default:
			answers := make([]lfsAnswer, len(asked.Objects))
			for i, o := range asked.Objects {
				answers[i].OID = o.OID
				answers[i].Actions.Download = &lfsLink{Href: "http://" + q.Host + "/get", Header: map[string]string{"X-Ticket": "1", "Authorization": "ticket"}}
			}
			_ = json.NewEncoder(w).Encode(map[string]any{"objects": answers})
		}
	}))
	defer lfs.Close()
	r, f := overHTTP(t)
	lfsconfig := "[lfs]\n\turl = " + lfs.URL + "\n"
	r.Commit("first", ".lfsconfig", lfsconfig, "good", pointerTo("good", 4), "swapped", pointerTo("true", 4))
	found, dir := fetched(t, f)
	has(t, dir, "good", "good")
	lacks(t, found, dir, map[string]string{"swapped": "hash of the pointer"})

	before := requests.Load()
	server, err := findLFSServer(t.Context(), api.GitFetch{URL: f.URL, Guarded: true}, []byte(lfsconfig))
	if err == nil {
		_, err = server.batch(t.Context(), nil)
	}
	if !errors.Is(err, outbound.ErrRefused) || requests.Load() != before {
		t.Errorf("guarded: %v", err)
	}
}

func TestLimitsApplyToTheSumOfSubmodules(t *testing.T) {
	r, f := overHTTP(t)
	commit := plumbing.NewHash(r.Commit("first", "v", "1"))
	for want, lf := range map[string]*linkFetcher{
		"at most 100 submodules": {submodules: maxSubmodules},
		"too large":              {used: counter{bytes: maxBytes}},
		"200000 files":           {used: counter{files: maxFiles}},
	} {
		lf.main = f
		lf.main.Dir = t.TempDir()
		err := lf.fetchSubmodule(t.Context(), f.URL, []byte("[submodule \"s\"]\npath = s\nurl = ./\n"), submodule{path: "s", commit: commit}, "s")
		if written, _ := os.ReadDir(lf.main.Dir); err == nil || !strings.Contains(err.Error(), want) || len(written) > 0 {
			t.Errorf("got %v and the files %v, want %q", err, written, want)
		}
	}
}
