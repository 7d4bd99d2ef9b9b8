package git

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"path"
	"strings"
	"time"

	"github.com/go-git/go-git/v5/plumbing/transport"

	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/lib/secret/redact"
)

// Status is a commit status, which a git hosting service shows next to a commit.
type Status struct {
	Commit string
	// Ref is the ref that the commit was fetched from, as in api.GitSpec. It selects the pipeline on GitLab.
	Ref string
	// Context distinguishes this status from the commit's other statuses. A later status with the same
	// Context replaces it.
	Context     string
	State       State
	Description string
	// Link is the URL that the status links to, if any.
	Link string
	// API is the base URL of the server's API. If it is "", it is derived from the repository's URL.
	API string
}

// State is the state of a commit status, using the values of GitHub and Gitea. GitLab uses different values.
type State string

// These are the states of a commit status.
const (
	Pending State = "pending"
	Success State = "success"
	Failure State = "failure"
	// Canceled means that a later commit has superseded this commit.
	Canceled State = "error"
)

// maxDescription is GitHub's limit on the length of a commit status description, in characters.
const maxDescription = 140

// SetStatus sets the status of a commit on GitHub, Gitea, Forgejo or GitLab. A repository URL does not reveal
// which of these the server runs, so their API endpoints are tried in turn until one exists. guarded has the
// same meaning as api.GitFetch.Guarded.
func SetStatus(ctx context.Context, address, token string, guarded bool, s Status) error {
	endpoints, err := statusEndpoints(address, s.Commit)
	if s.API != "" {
		endpoints, err = endpointsAt(s.API, address, s.Commit)
	}
	if err != nil {
		return err
	}
	client := apiClient{token: secret.New(token), guarded: guarded}
	why := errNoStatusAPI
	for _, to := range endpoints {
		if isGitLab(to) {
			err = client.setGitLabStatus(ctx, strings.TrimSuffix(to, "/statuses/"+s.Commit), s)
		} else {
			err = client.postStatus(ctx, to, s.body(string(s.State)))
		}
		switch {
		case errors.Is(err, errStatusDenied), isMoved(err):
			why = err
		case !errors.Is(err, errNoStatusAPI):
			return err
		}
	}
	return why
}

var (
	errNoStatusAPI = errors.New("the git server does not support commit statuses like GitHub, GitLab and Gitea do, " +
		"or the token is not allowed to set them: if the server's API has another URL, name it with --git-status-url")
	errStatusDenied = errors.New("the token is not allowed to set commit statuses")
)

// statusBody is the request that sets a status. Only GitLab has Ref and Pipeline.
type statusBody struct {
	Context     string `json:"context"`
	Description string `json:"description"`
	State       string `json:"state"`
	Link        string `json:"target_url,omitempty"`
	Ref         string `json:"ref,omitempty"`
	Pipeline    int64  `json:"pipeline_id,omitempty"`
}

func (s Status) body(state string) statusBody {
	return statusBody{State: state, Context: s.Context, Description: statusText(s.Description), Link: s.Link}
}

// GitLab answers with status 409 while another request sets a status of the same commit.
const (
	conflictRetries = 3
	conflictPause   = 500 * time.Millisecond
)

// postStatus sends a status, and repeats it after a conflict with another request.
func (c apiClient) postStatus(ctx context.Context, address string, body statusBody) error {
	data, err := json.Marshal(body)
	if err != nil {
		return err
	}
	for retries := 0; ; retries++ {
		response, err := c.send(ctx, http.MethodPost, address, data)
		if err != nil {
			return err
		}
		if response.status != http.StatusConflict || retries == conflictRetries || !notify.Sleep(ctx, conflictPause) {
			return statusError(response.status)
		}
	}
}

// statusError returns the error that an HTTP status stands for when a commit status is set, or nil.
func statusError(code int) error {
	switch {
	case code/100 == 2:
		return nil
	case code == http.StatusUnauthorized, code == http.StatusForbidden:
		return fmt.Errorf("%w (%s)", errStatusDenied, redact.HTTPStatus(code))
	case code == http.StatusBadRequest, code == http.StatusUnprocessableEntity, isTemporary(code):
		return errors.New("the git server answered " + redact.HTTPStatus(code))
	}
	return errNoStatusAPI
}

func isTemporary(code int) bool {
	return code == http.StatusConflict || code == http.StatusTooManyRequests || code >= http.StatusInternalServerError
}

// statusText shortens a description to GitHub's limit, and replaces emoji and all other characters that have four bytes
// in UTF-8, because GitHub rejects them.
func statusText(description string) string {
	text := []rune(description)
	for i, r := range text {
		if r > 0xFFFF {
			text[i] = '?'
		}
	}
	if len(text) > maxDescription {
		return string(text[:maxDescription-1]) + "…"
	}
	return string(text)
}

// These are the paths of the APIs of Gitea and Forgejo, of GitHub Enterprise Server, and of GitLab.
const (
	giteaAPI  = "/api/v1"
	githubAPI = "/api/v3"
	gitlabAPI = "/api/v4"
)

// CheckStatusURL validates the base URL of an API for commit statuses. The error does not quote the URL.
func CheckStatusURL(address string) error {
	u, err := url.Parse(address)
	if err != nil || u.Scheme != "https" && u.Scheme != "http" || u.Hostname() == "" || u.User != nil || strings.ContainsAny(address, "?#") {
		return errors.New("must be the base URL of an API without credentials or a query, such as https://example.com/gitlab/api/v4")
	}
	return nil
}

// statusURL returns the URL at which an API accepts the statuses of a commit.
func statusURL(base, project, commit string) string {
	if strings.HasSuffix(base, gitlabAPI) {
		return base + "/projects/" + url.PathEscape(project) + "/statuses/" + commit
	}
	return base + "/repos/" + project + "/statuses/" + commit
}

func projectOf(e *transport.Endpoint) string {
	return strings.TrimSuffix(strings.Trim(e.Path, "/"), ".git")
}

// endpointsAt returns the URLs for a commit's status at an API that the user has named. If that URL lacks the path of
// an API, it may also be the root of the server.
func endpointsAt(base, address, commit string) ([]string, error) {
	e, err := endpoint(address)
	if err != nil {
		return nil, err
	}
	u, err := url.Parse(strings.TrimRight(base, "/"))
	if err != nil {
		return nil, err
	}
	root, apis := u.Path, []string{giteaAPI, gitlabAPI, githubAPI, ""}
	for _, api := range apis[:3] {
		if before, ok := strings.CutSuffix(u.Path, api); ok {
			root, apis = before, []string{api}
		}
	}
	// The HTTPS URL of a repository begins with the path under which its server runs.
	project := projectOf(e)
	if e.Protocol != "ssh" {
		project = strings.TrimPrefix(project, strings.Trim(root, "/")+"/")
	}
	var endpoints []string
	for _, api := range apis {
		endpoints = append(endpoints, statusURL(originOfURL(u).String()+root+api, project, commit))
	}
	return endpoints, nil
}

// statusEndpoints returns the URLs at which the server of a repository may accept the statuses of a commit.
func statusEndpoints(address, commit string) ([]string, error) {
	e, err := endpoint(address)
	if err != nil {
		return nil, err
	}
	project, server := projectOf(e), originOf(e).web()
	switch host := server.host; {
	case host == "github.com", host == "ssh.github.com":
		return []string{statusURL("https://api.github.com", project, commit)}, nil
	case strings.HasSuffix(host, ".ghe.com"):
		return []string{statusURL("https://api."+host, project, commit)}, nil
	case host == "gitlab.com", host == "altssh.gitlab.com":
		return []string{statusURL("https://gitlab.com"+gitlabAPI, project, commit)}, nil
	}
	var endpoints []string
	for _, api := range []string{giteaAPI, gitlabAPI, githubAPI} {
		endpoints = append(endpoints, statusURL(server.String()+api, project, commit))
	}
	// Gitea and GitLab can run below a path. A project has two parts on Gitea, and at least two on GitLab.
	if parts := strings.Split(project, "/"); len(parts) > 2 && e.Protocol != "ssh" {
		last := len(parts) - 2
		endpoints = append(endpoints,
			statusURL(server.urlAt(path.Join(parts[:last]...))+giteaAPI, path.Join(parts[last:]...), commit),
			statusURL(server.urlAt(parts[0])+gitlabAPI, path.Join(parts[1:]...), commit))
	}
	return endpoints, nil
}
