package git

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/retryafter"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/lib/secret/redact"
)

const maxCheckPages = 30

// CheckQuery asks for the checks of a commit.
type CheckQuery struct {
	// URL is the repository. API is as in Status, and Guarded as in api.GitFetch.
	URL, API string
	Guarded  bool
	// Token is zero for a public repository.
	Token  secret.Value
	Commit string
	// Names lists the checks that matter to the caller.
	Names []string
}

// RateLimitError says that a git server wants no requests for a while.
type RateLimitError struct{ Wait time.Duration }

func (*RateLimitError) Error() string { return "the rate limit of the git server's API is used up" }

var (
	errNoChecksAPI = errors.New("the git server does not list checks like GitHub, GitLab and Gitea do, or the repository needs a token: " +
		"see --git-status-url and --git-status-secret")
	errChecksDenied = errors.New("the token is not allowed to read checks and commit statuses: see --git-status-secret; " +
		"a fine-grained token of GitHub needs read access to Actions or to commit statuses")
)

// ReadChecks returns the states of a commit's checks by name. It finds the server's API as SetStatus does.
func ReadChecks(ctx context.Context, q CheckQuery) (map[string]api.GitCheckState, error) {
	endpoints, err := statusEndpoints(q.URL, q.Commit)
	if q.API != "" {
		endpoints, err = endpointsAt(q.API, q.URL, q.Commit)
	}
	if err != nil {
		return nil, err
	}
	why := errNoChecksAPI
	for _, statuses := range endpoints {
		results, err := q.readProject(ctx, strings.TrimSuffix(statuses, "/statuses/"+q.Commit))
		switch {
		case err == nil:
			return combineChecks(results), nil
		case errors.Is(err, errChecksDenied), isMoved(err):
			why = err
		case !errors.Is(err, errNoChecksAPI):
			return nil, err
		}
	}
	return nil, why
}

func (q CheckQuery) client() apiClient { return apiClient{token: q.Token, guarded: q.Guarded} }

// readProject reads the checks from the URL of the repository in an API.
func (q CheckQuery) readProject(ctx context.Context, project string) ([]checkResult, error) {
	switch {
	case isGitLab(project):
		return readPages[checkResult](ctx, q.client(), project+"/repository/commits/"+q.Commit+"/statuses?per_page=100", hasNextLink)
	case strings.Contains(project, giteaAPI+"/repos/"):
		// Not every version sends a Link header, and the server's settings can shorten the pages.
		always := func(http.Header) bool { return true }
		return readPages[checkResult](ctx, q.client(), project+"/commits/"+q.Commit+"/status?limit=50", always)
	}
	return q.readGitHub(ctx, project)
}

func hasNextLink(h http.Header) bool { return strings.Contains(h.Get("Link"), `rel="next"`) }

// readPages counts the pages itself, so that a link in a response cannot send the token to another server.
func readPages[T comparable](ctx context.Context, c apiClient, address string, mayHaveMore func(http.Header) bool) (all []T, _ error) {
	for page := 1; page <= maxCheckPages; page++ {
		results, header, err := readPage[T](ctx, c, address+"&page="+strconv.Itoa(page))
		if err != nil {
			return nil, err
		}
		hasNews := slices.ContainsFunc(results, func(r T) bool { return !slices.Contains(all, r) })
		if all = append(all, results...); !hasNews || !mayHaveMore(header) {
			return all, nil
		}
	}
	return nil, fmt.Errorf("the commit has more than %d pages of checks", maxCheckPages)
}

func readPage[T any](ctx context.Context, c apiClient, address string) ([]T, http.Header, error) {
	response, err := c.send(ctx, http.MethodGet, address, nil)
	if err != nil {
		return nil, nil, err
	}
	if err := checksError(response); err != nil {
		return nil, nil, err
	}
	var page struct {
		Statuses     []T `json:"statuses"`
		CheckRuns    []T `json:"check_runs"`
		WorkflowRuns []T `json:"workflow_runs"`
		Jobs         []T `json:"jobs"`
	}
	// GitLab sends a plain list.
	if json.Unmarshal(response.body, &page.Statuses) != nil && json.Unmarshal(response.body, &page) != nil {
		return nil, nil, errNoChecksAPI
	}
	return slices.Concat(page.Statuses, page.CheckRuns, page.WorkflowRuns, page.Jobs), response.header, nil
}

// checksError returns the error that a response stands for, or nil.
func checksError(response *apiResponse) error {
	switch code := response.status; {
	case code == http.StatusOK:
		return nil
	case code == http.StatusTooManyRequests, code == http.StatusForbidden && isRateLimit(response.header, response.body):
		return &RateLimitError{Wait: rateLimitWait(response.header)}
	case code == http.StatusUnauthorized, code == http.StatusForbidden:
		return errChecksDenied
	case code >= http.StatusInternalServerError:
		return errors.New("the git server answered " + redact.HTTPStatus(code))
	}
	return errNoChecksAPI
}

// isRateLimit recognizes GitHub's limits. Its secondary limit may have no header at all.
func isRateLimit(h http.Header, body []byte) bool {
	return h.Get("X-RateLimit-Remaining") == "0" || h.Get("Retry-After") != "" || strings.Contains(string(body), "rate limit")
}

// rateLimitWait returns how long a server wants no request. GitHub asks for a minute if no header says more.
func rateLimitWait(h http.Header) time.Duration {
	wait := retryafter.Delay(h, time.Now())
	for _, prefix := range []string{"X-RateLimit-", "RateLimit-"} {
		if reset, err := strconv.ParseInt(h.Get(prefix+"Reset"), 10, 64); err == nil && h.Get(prefix+"Remaining") == "0" {
			wait = max(wait, time.Until(time.Unix(reset, 0)))
		}
	}
	return min(cmp.Or(wait, time.Minute), time.Hour)
}
