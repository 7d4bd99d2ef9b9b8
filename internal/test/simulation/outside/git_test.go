package outside

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/internal/test/testenv"
	"github.com/shoal-cluster/shoal/service/git"
)

func TestFetchFromGit(t *testing.T) {
	g := start(t, NewGit)
	fetch := func(ref string) (hash, content string, err error) {
		dir := filepath.Join(t.TempDir(), "files")
		commit, err := git.Fetch(t.Context(), api.GitFetch{URL: g.URL("team/shop"), Ref: ref, Dir: dir})
		data, _ := os.ReadFile(filepath.Join(dir, "web", "src", "page"))
		return commit.Hash, string(data), err
	}
	check := func(ref, wantHash, wantContent string) {
		t.Helper()
		if hash, content, err := fetch(ref); err != nil || hash != wantHash || content != wantContent {
			t.Errorf("%q is commit %s with %q (%v), want %s with %q", ref, hash, content, err, wantHash, wantContent)
		}
	}
	_, _, err := fetch("")
	wantError(t, err, "no such repository")

	long := strings.Repeat("long ", 1000)
	first := g.Commit("team/shop", "main", map[string]string{"web/src/page": "one", "web.txt": ""})
	second := g.Commit("team/shop", "main", map[string]string{"web/src/page": long})
	feature := g.Commit("team/shop", "feature", map[string]string{"web/src/page": "three"})
	check("", second, long)
	check("feature", feature, "three")
	check(first, first, "one")

	g.ForcePush("team/shop", "main", first)
	g.ForcePush("team/shop", "refs/tags/v1", second)
	g.DeleteBranch("team/shop", "feature")
	check("main", first, "one")
	check("v1", second, long)
	_, _, err = fetch("feature")
	wantError(t, err, "no branch or tag feature")
	if main, deleted := g.Head("team/shop", "main"), g.Head("team/shop", "feature"); main != first || deleted != "" {
		t.Errorf("main is at %q, and the deleted branch at %q", main, deleted)
	}
}

// The server encodes objects itself, so an independent implementation must check them.
func TestGitAcceptsTheObjects(t *testing.T) {
	testenv.Need(t, testenv.Programs("git"))
	g := start(t, NewGit)
	files := map[string]string{"web/page": "one", "web.txt": "", "web0": strings.Repeat("long ", 1000)}
	first := g.Commit("shop", "main", files)
	second := g.Commit("shop", "main", files)
	dir := t.TempDir()
	run := func(args ...string) string {
		cmd := exec.Command("git", append([]string{"-C", dir}, args...)...)
		cmd.Env = append(os.Environ(), "GIT_CONFIG_GLOBAL=/dev/null", "no_proxy=127.0.0.1")
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("git %v: %v: %s", args, err, out)
		}
		return string(out)
	}
	run("clone", g.URL("shop"), ".")
	run("fsck", "--strict")
	if history := strings.Fields(run("rev-list", "HEAD")); !slices.Equal(history, []string{second, first}) {
		t.Errorf("the history is %v, want %s and %s", history, second, first)
	}
}

func TestPrivateGitRepositoryAndStatuses(t *testing.T) {
	g := start(t, NewGit)
	hash := g.Commit("team/shop", "main", nil)
	g.RequireToken("team/shop", "t0ken")
	request := api.GitFetch{URL: g.URL("team/shop")}
	_, err := git.Fetch(t.Context(), request)
	wantError(t, err, "asks for credentials")
	request.Credentials = secret.NewBytes([]byte("t0ken"))
	_, err = git.Fetch(t.Context(), request)
	must(t, err)

	status := git.Status{Commit: hash, Context: "shoal", State: git.Success, Description: "deployed"}
	wantError(t, git.SetStatus(t.Context(), request.URL, "wrong", false, status), "not allowed")
	must(t, git.SetStatus(t.Context(), request.URL, "t0ken", false, status))
	want := []CommitStatus{{Commit: hash, Context: "shoal", State: "success", Description: "deployed"}}
	if got := g.Statuses("team/shop"); !slices.Equal(got, want) {
		t.Errorf("got statuses %v, want %v", got, want)
	}
}
