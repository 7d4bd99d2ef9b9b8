package git_test

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/internal/test/gitserver"
	"github.com/shoal-cluster/shoal/service/git"
)

func serve(t *testing.T, handler http.Handler) string {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return server.URL
}

// serveGitea returns a repository, and the URL of its server.
func serveGitea(t *testing.T) (*gitserver.Repository, string) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	repository := gitserver.New(t)
	repository.ServeHTTP(listener)
	return repository, "http://" + listener.Addr().String()
}

func checksOf(t *testing.T, address string) (map[string]api.GitCheckState, error) {
	return git.ReadChecks(t.Context(), git.CheckQuery{URL: address, Token: secret.New(gitserver.Token), Commit: "abc"})
}

func setStatus(t *testing.T, address, ref string, state git.State) {
	t.Helper()
	status := git.Status{Commit: "abc", Ref: ref, Context: "shop", State: state, Description: "text"}
	if err := git.SetStatus(t.Context(), address, gitserver.Token, false, status); err != nil {
		t.Fatalf("%s on %q: %v", state, ref, err)
	}
}

func wantPipelines(t *testing.T, server *gitserver.GitLab, want string) {
	t.Helper()
	if got := server.Pipelines(); got != want {
		t.Errorf("the pipelines are %s, want %s", got, want)
	}
}

func TestJobSkippedByGiteaIsNoSuccess(t *testing.T) {
	repository, server := serveGitea(t)
	repository.SetCheck("abc", gitserver.Skipped)
	if got, err := checksOf(t, server+"/team/shop.git"); err != nil || got["test"] != api.GitCheckSkipped {
		t.Errorf("got %v, %v", got, err)
	}
}

func TestRenamedRepositoryOnGitea(t *testing.T) {
	repository, server := serveGitea(t)
	address := server + "/" + gitserver.FormerName + ".git"
	commit := repository.Commit("first")
	request := api.GitFetch{URL: address, Credentials: secret.NewBytes([]byte(gitserver.Token)), Dir: t.TempDir() + "/files"}
	if found, err := git.Fetch(t.Context(), request); err != nil || found.Hash != commit {
		t.Errorf("fetched %+v, %v", found, err)
	}
	repository.SetCheck("abc", "success")
	if got, err := checksOf(t, address); err != nil || got["test"] != api.GitCheckSucceeded {
		t.Errorf("the checks are %v, %v", got, err)
	}
	setStatus(t, address, "main", git.Success)
	if got := repository.Statuses(); got != "abc shop success text" {
		t.Errorf("the statuses are %q", got)
	}
}

func TestRenamedProjectOnGitLab(t *testing.T) {
	server := &gitserver.GitLab{}
	address := serve(t, server) + "/" + gitserver.FormerName + ".git"
	setStatus(t, address, "", git.Pending)
	setStatus(t, address, "", git.Success)
	wantPipelines(t, server, "main[shop:success]")
	if _, err := checksOf(t, address); err != nil {
		t.Error(err)
	}
}

func TestTokenDoesNotFollowRedirectToAnotherServer(t *testing.T) {
	other := serve(t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { t.Errorf("the other server got %s", r.URL) }))
	address := serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		http.Redirect(w, r, other+r.URL.RequestURI(), http.StatusTemporaryRedirect)
	})) + "/team/shop.git"
	_, readErr := checksOf(t, address)
	setErr := git.SetStatus(t.Context(), address, gitserver.Token, false, git.Status{Commit: "abc", State: git.Success})
	for _, err := range []error{readErr, setErr} {
		if err == nil || !strings.Contains(err.Error(), "redirects to "+other+",") {
			t.Errorf("got %v", err)
		}
	}
}

func TestEndlessRedirectsFail(t *testing.T) {
	address := serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		http.Redirect(w, r, r.URL.RequestURI(), http.StatusMovedPermanently)
	}))
	if _, err := checksOf(t, address+"/team/shop.git"); err == nil || !strings.Contains(err.Error(), "redirected more than") {
		t.Errorf("got %v", err)
	}
}

func TestGitLabResultGoesToTheRunningJob(t *testing.T) {
	server := &gitserver.GitLab{}
	address := serve(t, server) + "/team/shop.git"
	server.AddPipeline("main")
	setStatus(t, address, "main", git.Pending)
	server.AddPipeline("main")
	server.AddPipeline("v1")
	setStatus(t, address, "main", git.Pending) // A new leader deploys the commit again.
	wantPipelines(t, server, "main[shop:running] main[] v1[]")
	server.Conflict()
	setStatus(t, address, "main", git.Failure)
	wantPipelines(t, server, "main[shop:failed] main[] v1[]")
}

func TestGitLabStatusStaysWithItsRef(t *testing.T) {
	for ref, want := range map[string]string{
		"refs/heads/feature/a":  "main[] v1[] other[] feature/a[shop:failed]",
		"":                      "main[shop:failed] v1[] other[]",
		"refs/tags/v1":          "main[] v1[shop:failed] other[]",
		strings.Repeat("a", 40): "main[] v1[] other[shop:failed]",
	} {
		server := &gitserver.GitLab{}
		for _, existing := range []string{"main", "v1", "other"} {
			server.AddPipeline(existing)
		}
		setStatus(t, serve(t, server)+"/team/shop.git", ref, git.Failure)
		wantPipelines(t, server, want)
	}
}

func TestFineGrainedTokenReadsGitHubActions(t *testing.T) {
	const runs = "/api/v3/repos/team/shop/actions/runs"
	denied := func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusForbidden) }
	run := func(id, workflow int, commit string) string {
		return fmt.Sprintf(`{"id": %d, "workflow_id": %d, "event": "push", "head_branch": "main", "head_sha": %q}`, id, workflow, commit)
	}
	jobs := func(items ...string) http.HandlerFunc { return pagedList(`{"jobs": [%s]}`, true, items...) }
	routes := map[string]http.HandlerFunc{
		githubCommit + "/status":     denied,
		githubCommit + "/check-runs": denied,
		// Run 1 is outdated, and run 4 belongs to another commit. A request for their jobs would fail.
		runs: pagedList(`{"workflow_runs": [%s]}`, true, run(4, 1, "other"), run(3, 2, "abc"), run(2, 1, "abc"), run(1, 1, "abc")),
		runs + "/2/jobs": jobs(
			`{"id": 20, "name": "test", "status": "completed", "conclusion": "success"}`,
			`{"id": 21, "name": "lint", "status": "completed", "conclusion": "failure"}`,
			`{"id": 22, "name": "later", "status": "completed", "conclusion": "skipped"}`),
		runs + "/3/jobs": jobs(
			`{"id": 30, "name": "lint", "status": "completed", "conclusion": "success"}`,
			`{"id": 31, "name": "slow", "status": "in_progress", "conclusion": null}`),
	}
	want := map[string]api.GitCheckState{
		"test": api.GitCheckSucceeded, "lint": api.GitCheckFailed, "later": api.GitCheckSkipped, "slow": api.GitCheckPending,
	}
	got, err := readChecksFrom(t, routes, "test", "not started")
	if diff := cmp.Diff(want, got); err != nil || diff != "" {
		t.Errorf("%v\n%s", err, diff)
	}
	routes[runs] = denied
	if _, err := readChecksFrom(t, routes, "test"); err == nil || !strings.Contains(err.Error(), "read access to Actions") {
		t.Errorf("a token without any permission gives %v", err)
	}
}
