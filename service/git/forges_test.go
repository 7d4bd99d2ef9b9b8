package git

import (
	"io/fs"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/internal/test/gitserver"
)

func TestLineEndingsAreThoseOfGit(t *testing.T) {
	r, f := overHTTP(t)
	var files []string
	for _, name := range []string{
		"a.bat", "a.sh", "with space.txt", "x1.txt", "xa.txt", "a.win", "a.raw.bat", "root.txt", "sub/root.txt", "sub/a.bat", "sub/keep.bat",
		"sub/deep/a.ini", "a.ini", "auto/text", "docs/a.md", "docs/x/y/a.md", "folder/a", "unset.bat",
	} {
		files = append(files, name, "one\ntwo\n")
	}
	files = append(files, "mixed.bat", "one\r\ntwo\n", "auto/mixed", "one\r\ntwo\n", "auto/binary", "\x00\n", "auto/control", "\x01\n")
	r.Commit("first", files...)
	// The attributes come later, so that git does not normalize the files when it adds them.
	for name, text := range map[string]string{
		".gitattributes": "# comment eol=crlf\r\n[attr]windows text eol=crlf\r\n*.bat text eol=crlf\r\n*.sh eol=lf\n\"with space.txt\" eol=crlf\n" +
			"x[!0-9].txt eol=crlf\n*.win windows\n*.raw.bat binary\n/root.txt eol=crlf\nauto/** text=auto eol=crlf\n" +
			"docs/**/*.md eol=crlf\nfolder/ eol=crlf\nfolder eol=crlf\nunset.bat !eol\n",
		"sub/.gitattributes": "keep.bat -text\ndeep/*.ini eol=crlf\n",
	} {
		if err := os.WriteFile(filepath.Join(r.Dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		r.Git("add", name)
	}
	r.Git("commit", "--message", "second")
	clone := filepath.Join(t.TempDir(), "clone")
	r.Git("clone", ".", clone)
	_, dir := fetched(t, f)
	has(t, dir, "a.bat", "one\r\ntwo\r\n")
	for file := range slices.Chunk(files, 2) {
		want, err := fs.ReadFile(os.DirFS(clone), file[0])
		if err != nil {
			t.Fatal(err)
		}
		has(t, dir, file[0], string(want))
	}
}

func TestUserInURL(t *testing.T) {
	r, f := overHTTP(t)
	r.Commit("first", "v", "1")
	f.URL = strings.Replace(f.URL, "//", "//ada@", 1)
	_, dir := fetched(t, f)
	has(t, dir, "v", "1")
	long := strings.Repeat("a", 40)
	for address, ok := range map[string]bool{
		"https://ada@bitbucket.org/team/shop.git":                     true,
		"https://" + long + "@dev.azure.com/" + long + "/p/_git/shop": true,
		"https://" + long + "@github.com/team/shop":                   false,
		"https://glpat-abc@gitlab.com/team/shop":                      false,
		"https://ada:pw@gitlab.com/team/shop":                         false,
	} {
		if err := CheckURL(address); (err == nil) != ok {
			t.Errorf("%s: %v", address, err)
		}
	}
	if auth, err := basicAuth("ada", []byte("t0ken")); err != nil || auth.Username != "ada" {
		t.Errorf("got %v, %v", auth, err)
	}
}

func TestSHA256RepositoryIsNamed(t *testing.T) {
	r, f := overHTTP(t)
	if err := os.RemoveAll(r.Dir + "/.git"); err != nil {
		t.Fatal(err)
	}
	r.Git("init", "--object-format=sha256", "--initial-branch=main")
	r.Commit("first")
	refused(t, f, "SHA-256")
}

func TestRedirectToAnotherOrigin(t *testing.T) {
	redirectTo := func(target string) api.GitFetch {
		server := httptest.NewServer(http.RedirectHandler(target, http.StatusMovedPermanently))
		t.Cleanup(server.Close)
		return api.GitFetch{URL: server.URL + "/old.git", Credentials: secret.NewBytes([]byte(gitserver.Token))}
	}
	const refs = "/info/refs?service=git-upload-pack"
	r, private := overHTTP(t)
	r.Commit("first", "v", "1")
	refused(t, redirectTo(private.URL+refs), "redirects to "+private.URL+",")
	refused(t, redirectTo(private.URL+"/login"), "login page")
	_, dir := fetched(t, redirectTo(publicServer(t, r)+refs))
	has(t, dir, "v", "1")
}

func TestStatusURLs(t *testing.T) {
	for _, c := range []struct{ address, api, want string }{
		{"acme@acme.ghe.com:team/shop.git", "", "https://api.acme.ghe.com/repos/team/shop"},
		{"ssh://git@altssh.gitlab.com:443/a/b.git", "", "https://gitlab.com/api/v4/projects/a%2Fb"},
		{"https://ada@git.test/tools/gitea/a/b.git", "", "https://git.test/tools/gitea/api/v1/repos/a/b"},
		{"https://git.test/gitlab/a/b/c.git", "", "https://git.test/gitlab/api/v4/projects/a%2Fb%2Fc"},
		{"https://git.test/x/y/a/b.git", "https://git.test/x/y/api/v4/", "https://git.test/x/y/api/v4/projects/a%2Fb"},
		{"git@ssh.test:a/b.git", "https://web.test:8443/git", "https://web.test:8443/git/api/v1/repos/a/b"},
		{"git@ssh.test:a/b.git", "https://api.test", "https://api.test/repos/a/b"},
	} {
		got, err := statusEndpoints(c.address, "abc")
		if c.api != "" {
			got, err = endpointsAt(c.api, c.address, "abc")
		}
		if !slices.Contains(got, c.want+"/statuses/abc") {
			t.Errorf("%+v: got %q, %v", c, got, err)
		}
	}
	for _, address := range []string{"git.test/api", "https://t0ken@git.test", "https://git.test?token=1"} {
		if CheckStatusURL(address) == nil {
			t.Errorf("%s is accepted", address)
		}
	}
}

func TestStatusTextHasNoEmoji(t *testing.T) {
	if got := statusText("failed: \U0001F41B in ü"); got != "failed: ? in ü" {
		t.Errorf("got %q", got)
	}
}

func TestSubmodulesLogInWithTheUserOfTheMainURL(t *testing.T) {
	r, f := overHTTP(t)
	direct, err := url.Parse(f.URL)
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewServer(&httputil.ReverseProxy{Rewrite: func(p *httputil.ProxyRequest) {
		if user, _, _ := p.In.BasicAuth(); user != "ada" {
			t.Errorf("%s logs in as %q", p.In.URL.Path, user)
		}
		p.SetURL(&url.URL{Scheme: "http", Host: direct.Host})
	}})
	defer server.Close()
	as := func(user string) string { return "http://" + user + server.Listener.Addr().String() + direct.Path }
	first := r.Commit("first", "v", "1")
	pin(r, "plain", as(""), first)
	pin(r, "copied", as("bob@"), first)
	f.URL, f.Credentials = as("ada@"), secret.NewBytes([]byte(gitserver.Token))
	_, dir := fetched(t, f)
	has(t, dir, "plain/v", "1")
	has(t, dir, "copied/v", "1")
}

func TestCredentialsFor(t *testing.T) {
	for _, c := range []struct{ home, address, want string }{
		{"https://git.test/shop", "https://GIT.test:443/theme", "t0ken"},
		{"https://ada@git.test/shop", "https://git.test/theme", "ada:t0ken"},
		{"https://git.test/shop", "https://git.test:8443/theme", ""},
		{"https://git.test/shop", "git@git.test:theme", ""},
		{"git@git.test:shop", "ssh://git@git.test:22/theme", "t0ken"},
		{"git@git.test:shop", "git.test:x@other.test:theme", ""},
	} {
		if got := CredentialsFor(c.address, c.home, []byte("t0ken")); string(got) != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
