package git

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/internal/test/gitserver"
)

func listen(t *testing.T) net.Listener {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func overHTTP(t *testing.T) (*gitserver.Repository, api.GitFetch) {
	r, l := gitserver.New(t), listen(t)
	return r, api.GitFetch{URL: "http://" + l.Addr().String() + r.ServeHTTP(l), Credentials: secret.NewBytes([]byte("\uFEFF" + gitserver.Token + "\r\n"))}
}

func fetched(t *testing.T, f api.GitFetch) (api.GitCommit, string) {
	t.Helper()
	f.Dir = filepath.Join(t.TempDir(), "files")
	found, err := Fetch(t.Context(), f)
	if err != nil {
		t.Fatal(err)
	}
	return found, f.Dir
}

func refused(t *testing.T, f api.GitFetch, want string) {
	t.Helper()
	f.Dir = filepath.Join(t.TempDir(), "files")
	if _, err := Fetch(t.Context(), f); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want %q", err, want)
	}
}

func has(t *testing.T, dir, name, want string) {
	t.Helper()
	if got, err := os.ReadFile(filepath.Join(dir, name)); string(got) != want {
		t.Errorf("%s has the wrong content: %d bytes (%v), want %d", name, len(got), err, len(want))
	}
}

func TestFiles(t *testing.T) {
	r, f := overHTTP(t)
	large := strings.Repeat("0123456789\n", 300_000)
	r.Commit("first", "run.sh", "true", "deploy/ü ber.yml", "a\r\n", "large", large, "similar", large+"more", "empty", "", "video", lfsPointer+"oid sha256:0\n")
	if err := os.Chmod(r.Dir+"/run.sh", 0o755); err != nil || os.Symlink("deploy/ü ber.yml", r.Dir+"/link") != nil {
		t.Fatal(err)
	}
	hash := r.Commit("Second\n\nbody")
	found, dir := fetched(t, f)
	if found.Hash != hash || found.Subject != "Second" {
		t.Errorf("got %+v, want %s", found, hash)
	}
	for name, want := range map[string]string{"deploy/ü ber.yml": "a\r\n", "link": "a\r\n", "large": large, "similar": large + "more", "empty": ""} {
		has(t, dir, name, want)
	}
	if info, err := os.Stat(dir + "/run.sh"); err != nil || info.Mode()&0o111 == 0 {
		t.Errorf("run.sh: %v, %v", info, err)
	}
	if _, err := os.ReadFile(dir + "/video"); err == nil {
		t.Error("the pointer of Git LFS passes for the file")
	}
	if left, _ := os.ReadDir(filepath.Dir(dir)); len(left) != 1 {
		t.Errorf("left: %v", left)
	}
	f.Have = hash
	if _, dir := fetched(t, f); os.Remove(dir) == nil {
		t.Error("a known commit was fetched again")
	}
}

// TestSimilarLargeFiles makes git send one file as a delta whose copy instructions jump backward and then
// forward in the base file.
func TestSimilarLargeFiles(t *testing.T) {
	r, f := overHTTP(t)
	rows := func(from, to int) string {
		var text strings.Builder
		for i := from; i < to; i++ {
			fmt.Fprintf(&text, "%d,%x\n", i, sha256.Sum256(fmt.Append(nil, i)))
		}
		return text.String()
	}
	a := rows(0, 20_000)
	b := rows(100, 200) + rows(0, 100) + rows(1000, 20_000)
	// Among files with the same name, git uses the largest file as the delta base.
	r.Commit("first", "a/reference-table.csv", a, "b/reference-table.csv", b)
	_, dir := fetched(t, f)
	has(t, dir, "a/reference-table.csv", a)
	has(t, dir, "b/reference-table.csv", b)
}

func TestRefs(t *testing.T) {
	r, f := overHTTP(t)
	refused(t, f, "no commit yet")
	first := r.Commit("first", "v", "1")
	r.Git("tag", "--annotate", "--message", "one", "v1")
	r.Git("branch", "release/old")
	second := r.Commit("second", "v", "2")
	for ref, want := range map[string]string{"": second, "main": second, "v1": first, "refs/tags/v1": first, "release/old": first, first: first} {
		f.Ref = ref
		if func() bool { found, _ := fetched(t, f); return found.Hash != want }() {
			t.Errorf("ref %q is not at %s", ref, want)
		}
	}
	for ref, want := range map[string]string{"mian": "did you mean main?", first[:7]: "all 40 digits", "nothing-like-it": "push the branch or tag", strings.Repeat("1", 40): "fetch commit 1111111"} {
		f.Ref = ref
		refused(t, f, want)
	}

	r.Git("checkout", "--orphan", "new")
	rewritten := r.Commit("all anew", "v", "3")
	r.Git("branch", "-M", "main")
	f.Ref, f.Have = "main", second
	found, dir := fetched(t, f)
	if has(t, dir, "v", "3"); found.Hash != rewritten {
		t.Errorf("after the history was rewritten: %s", found.Hash)
	}
}

func TestHashHasPrecedenceOverABranch(t *testing.T) {
	r, f := overHTTP(t)
	f.Ref = r.Commit("first", "v", "1")
	r.Git("update-ref", "refs/heads/"+f.Ref, r.Commit("second", "v", "2"))
	_, dir := fetched(t, f)
	has(t, dir, "v", "1")
}

func TestHTTPErrors(t *testing.T) {
	r, good := overHTTP(t)
	r.Commit("first")
	page := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "<html>private</html>") }))
	defer page.Close()
	for want, change := range map[string]func(*api.GitFetch){
		"asks for credentials":            func(f *api.GitFetch) { f.Credentials = secret.Bytes{} },
		"does not accept the credentials": func(f *api.GitFetch) { f.Credentials = secret.NewBytes([]byte("ada:other")) },
		"HTTPS needs TOKEN": func(f *api.GitFetch) {
			f.Credentials = secret.NewBytes([]byte("-----BEGIN OPENSSH PRIVATE KEY-----\n"))
		},
		"one line in UTF-8":                   func(f *api.GitFetch) { f.Credentials = secret.NewBytes([]byte("t\x00o\x00")) },
		"no such repository":                  func(f *api.GitFetch) { f.URL += "2" },
		"not from a git server":               func(f *api.GitFetch) { f.URL = page.URL + "/a" },
		"must be https://HOST/PATH":           func(f *api.GitFetch) { f.URL = r.Dir },
		"USER@HOST:PATH":                      func(f *api.GitFetch) { f.URL = "file://localhost" + r.Dir },
		"must not contain a user or password": func(f *api.GitFetch) { f.URL = strings.Replace(f.URL, "//", "//t0ken@", 1) },
		"specify a branch with --ref":         func(f *api.GitFetch) { f.URL += "#main" },
	} {
		f := good
		change(&f)
		refused(t, f, want)
	}
	r.Away.Store(true)
	if _, err := Fetch(t.Context(), good); err == nil || err.Error() != "the git server answered 503 Service Unavailable" {
		t.Errorf("got %v", err)
	}
}

func TestSSH(t *testing.T) {
	r, l := gitserver.New(t), listen(t)
	key, hostKeys := r.ServeSSH(l)
	r.Commit("first", "v", "1")
	f := api.GitFetch{URL: "ssh://git@" + l.Addr().String() + "/shop.git", Credentials: secret.NewBytes([]byte(strings.ReplaceAll(string(key), "\n", "\r\n")))}
	for pinned, want := range map[string]string{"": hostKeys[0], hostKeys[0]: hostKeys[0], hostKeys[1]: hostKeys[1]} {
		f.HostKey = pinned
		found, dir := fetched(t, f)
		if has(t, dir, "v", "1"); found.HostKey != want {
			t.Errorf("host key %s, want %s", found.HostKey, want)
		}
	}
	f.HostKey = "SHA256:other"
	refused(t, f, "is "+hostKeys[0]+", not SHA256:other")
	f.HostKey = ""
	otherKey, _ := gitserver.New(t).ServeSSH(listen(t))
	f.Credentials = secret.NewBytes(otherKey)
	refused(t, f, "does not accept the key")
	f.Credentials = secret.NewBytes([]byte("ssh-ed25519 AAAA"))
	refused(t, f, "does not end in .pub")
}

// TestHostileTrees tests malicious tree objects that git itself would not create.
func TestHostileTrees(t *testing.T) {
	r, f := overHTTP(t)
	outside := t.TempDir()
	object := func(kind, data string) string {
		raw, _ := hex.DecodeString(r.GitWith(data, "hash-object", "-w", "--literally", "-t", kind, "--stdin"))
		return string(raw)
	}
	file, link := object("blob", "x"), object("blob", outside)
	inner := object("tree", "100644 written\x00"+file)
	many := inner
	for range 40 {
		many = object("tree", "40000 "+strings.Repeat("a", 200)+"\x00"+many+"40000 b\x00"+many)
	}
	push := func(tree string) {
		r.Git("update-ref", "refs/heads/main", r.Git("commit-tree", "-m", "x", hex.EncodeToString([]byte(object("tree", tree)))))
	}
	for tree, want := range map[string]string{
		"40000 ..\x00" + inner:         "malformed",
		"100644 ../written\x00" + file: "malformed",
		"40000 a\x00" + many:           "folder path in the commit is longer than the limit of 4096 bytes",
	} {
		push(tree)
		found, dir := fetched(t, f)
		if _, err := os.Stat(dir); err == nil || !strings.Contains(found.Refused, want) {
			t.Errorf("got %+v and the folder's error %v, want %q and no folder", found, err, want)
		}
	}
	push("120000 a\x00" + link + "40000 a\x00" + inner)
	refused(t, f, "file exists")
	if written, _ := os.ReadDir(outside); len(written) > 0 {
		t.Errorf("written outside: %v", written)
	}
}

func TestStatus(t *testing.T) {
	for endpoint, want := range map[string]string{
		"/api/v1/repos/team/shop/statuses/abc":      "failure",
		"/api/v3/repos/team/shop/statuses/abc":      "failure",
		"/api/v4/projects/team%2Fshop/statuses/abc": "failed",
	} {
		var got struct{ State, Context, Description string }
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			switch {
			case r.URL.Path == "/login":
			case r.URL.EscapedPath() != endpoint:
				http.Redirect(w, r, "/login", http.StatusFound)
			case r.Header.Get("Authorization") != "Bearer good" || json.NewDecoder(r.Body).Decode(&got) != nil:
				w.WriteHeader(http.StatusForbidden)
			}
		}))
		defer server.Close()
		s := Status{Commit: "abc", Context: "shoal/shop", State: Failure, Description: strings.Repeat("ü", 200)}
		if err := SetStatus(t.Context(), server.URL+"/team/shop.git", "bad", false, s); err == nil || !strings.Contains(err.Error(), "403") {
			t.Errorf("%s with a bad token: %v", endpoint, err)
		}
		if err := SetStatus(t.Context(), server.URL+"/team/shop.git", "good", false, s); err != nil || got.State != want || got.Context != s.Context || len([]rune(got.Description)) != 140 {
			t.Errorf("%s: %+v, %v", endpoint, got, err)
		}
	}
	for address, want := range map[string]string{
		"git@github.com:team/shop.git":       "https://api.github.com/repos/team/shop/statuses/abc",
		"https://gitlab.com/a/b/shop":        "https://gitlab.com/api/v4/projects/a%2Fb%2Fshop/statuses/abc",
		"ssh://git@[2001:db8::1]:2222/a/b/":  "https://[2001:db8::1]/api/v1/repos/a/b/statuses/abc",
		"https://git.example.com:8443/a/b/c": "https://git.example.com:8443/api/v1/repos/a/b/c/statuses/abc",
	} {
		if got, err := statusEndpoints(address, "abc"); err != nil || got[0] != want {
			t.Errorf("%s: %v, %v", address, got, err)
		}
	}
}

func TestAdviceForBuilds(t *testing.T) {
	r, f := overHTTP(t)
	r.Commit("first", "a", "1")
	f.Ref = "nothing-like-it"
	refused(t, f, "specify another one with --ref")
	f.ForBuild = true
	refused(t, f, "specify another one with #REF after the URL")
}
