package git_test

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/service/git"
)

// pagedList serves one item on each page, in the JSON object that format describes.
func pagedList(format string, hasLinks bool, items ...string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "Bearer t0ken" {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		page, _ := strconv.Atoi(r.FormValue("page"))
		if hasLinks && page < len(items) {
			w.Header().Set("Link", fmt.Sprintf(`<%s?page=%d>; rel="next"`, r.URL.Path, page+1))
		}
		item := ""
		if page <= len(items) {
			item = items[page-1]
		}
		_, _ = fmt.Fprintf(w, format, item)
	}
}

func readChecksFrom(t *testing.T, routes map[string]http.HandlerFunc, names ...string) (map[string]api.GitCheckState, error) {
	mux := http.NewServeMux()
	for pattern, handler := range routes {
		mux.Handle(pattern, handler)
	}
	server := httptest.NewServer(mux)
	defer server.Close()
	return git.ReadChecks(t.Context(), git.CheckQuery{URL: server.URL + "/team/shop.git", Token: secret.New("t0ken"), Commit: "abc", Names: names})
}

const githubCommit = "/api/v3/repos/team/shop/commits/abc"

func TestReadChecks(t *testing.T) {
	want := map[string]api.GitCheckState{
		"rerun": api.GitCheckSucceeded, "lint": api.GitCheckFailed, "slow": api.GitCheckPending, "later": api.GitCheckSkipped,
	}
	for name, routes := range map[string]map[string]http.HandlerFunc{
		"GitHub": {
			githubCommit + "/status": pagedList(`{"state": "pending", "statuses": [%s]}`, true, `{"id": 1, "context": "slow", "state": "pending"}`),
			githubCommit + "/check-runs": pagedList(`{"check_runs": [%s]}`, true,
				`{"id": 9, "name": "rerun", "status": "completed", "conclusion": "skipped", "check_suite": {"id": 2}}`,
				`{"id": 8, "name": "rerun", "status": "completed", "conclusion": "success", "check_suite": {"id": 1}}`,
				`{"id": 7, "name": "rerun", "status": "completed", "conclusion": "failure", "check_suite": {"id": 1}}`,
				`{"id": 6, "name": "lint", "status": "completed", "conclusion": "success", "check_suite": {"id": 2}}`,
				`{"id": 5, "name": "lint", "status": "completed", "conclusion": "timed_out", "check_suite": {"id": 1}}`,
				`{"id": 4, "name": "slow", "status": "in_progress", "conclusion": null, "check_suite": {"id": 1}}`,
				`{"id": 3, "name": "later", "status": "completed", "conclusion": "skipped", "check_suite": {"id": 1}}`),
		},
		"GitLab": {"/api/v4/projects/team%2Fshop/repository/commits/abc/statuses": pagedList("[%s]", true,
			`{"id": 1, "name": "rerun", "status": "failed"}`, `{"id": 2, "name": "lint", "status": "failed", "allow_failure": true}`,
			`{"id": 3, "name": "slow", "status": "manual"}`, `{"id": 4, "name": "later", "status": "canceled"}`,
			`{"id": 5, "name": "rerun", "status": "success"}`)},
		"Gitea and Forgejo": {"/api/v1/repos/team/shop/commits/abc/status": pagedList(`{"state": "failure", "statuses": [%s]}`, false,
			`{"id": 5, "context": "rerun", "status": "success"}`, `{"id": 4, "context": "lint", "status": "error"}`,
			`{"id": 3, "context": "slow", "status": "pending"}`, `{"id": 2, "context": "later", "status": "skipped"}`)},
	} {
		got, err := readChecksFrom(t, routes)
		if diff := cmp.Diff(want, got); err != nil || diff != "" {
			t.Errorf("%s: %v\n%s", name, err, diff)
		}
	}
}

func TestReadChecksWithoutAccessToCheckRuns(t *testing.T) {
	routes := map[string]http.HandlerFunc{
		githubCommit + "/status":     pagedList(`{"statuses": [%s]}`, true, `{"id": 1, "context": "ci", "state": "success"}`),
		githubCommit + "/check-runs": func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusForbidden) },
	}
	if got, err := readChecksFrom(t, routes, "ci"); err != nil || got["ci"] != api.GitCheckSucceeded {
		t.Errorf("a commit status gives %v, %v", got, err)
	}
	if _, err := readChecksFrom(t, routes, "test"); err == nil || !strings.Contains(err.Error(), "not allowed to read checks") {
		t.Errorf("a check run gives %v", err)
	}
}

func TestReadChecksReportsRateLimits(t *testing.T) {
	reset := strconv.FormatInt(time.Now().Add(20*time.Minute).Unix(), 10)
	for _, c := range []struct {
		status int
		header map[string]string
		body   string
		want   time.Duration
	}{
		{http.StatusForbidden, map[string]string{"X-RateLimit-Remaining": "0", "X-RateLimit-Reset": reset}, "", 20 * time.Minute},
		{http.StatusForbidden, map[string]string{"X-RateLimit-Remaining": "7", "X-RateLimit-Reset": reset}, "secondary rate limit", time.Minute},
		{http.StatusTooManyRequests, map[string]string{"Retry-After": "120"}, "", 2 * time.Minute},
	} {
		_, err := readChecksFrom(t, map[string]http.HandlerFunc{"/": func(w http.ResponseWriter, _ *http.Request) {
			for name, value := range c.header {
				w.Header().Set(name, value)
			}
			http.Error(w, c.body, c.status)
		}})
		var limit *git.RateLimitError
		if !errors.As(err, &limit) || limit.Wait.Round(time.Minute) != c.want {
			t.Errorf("status %d with %v: got %#v, want a wait of %s", c.status, c.header, err, c.want)
		}
	}
}
