package git

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"path"
	"strings"

	"github.com/go-git/go-git/v5/plumbing/transport"

	"shoal/cluster/lib/secret/redact"
)

// Status is a commit status, which a git hosting service shows next to a commit.
type Status struct {
	Commit string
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
	s.Description = statusText(s.Description)
	// Do not follow redirects, because they go to a login page that responds with status 200.
	client := httpClient(guarded, func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse })
	client.Timeout = connectTimeout
	why := errors.New("the git server does not support commit statuses like GitHub, GitLab and Gitea do, " +
		"or the token is not allowed to set them: if the server's API has another URL, name it with --git-status-url")
	for _, to := range endpoints {
		state := s.State
		if strings.Contains(to, gitlabAPI+"/projects/") {
			state = map[State]State{Pending: "running", Success: "success", Failure: "failed", Canceled: "canceled"}[state]
		}
		fields := map[string]string{"state": string(state), "context": s.Context, "description": s.Description}
		if s.Link != "" {
			fields["target_url"] = s.Link
		}
		body, err := json.Marshal(fields)
		if err != nil {
			return err
		}
		r, err := http.NewRequestWithContext(ctx, http.MethodPost, to, bytes.NewReader(body))
		if err != nil {
			return err
		}
		r.Header.Set("Authorization", "Bearer "+token)
		r.Header.Set("Content-Type", "application/json")
		answer, err := client.Do(r)
		if err != nil {
			return err
		}
		_ = answer.Body.Close()
		switch code := answer.StatusCode; {
		case code/100 == 2:
			return nil
		case code == http.StatusUnauthorized || code == http.StatusForbidden:
			why = fmt.Errorf("the token is not allowed to set commit statuses (%s)", redact.HTTPStatus(code))
		case code == http.StatusBadRequest || code == http.StatusUnprocessableEntity || code == http.StatusTooManyRequests || code/100 == 5:
			return errors.New("the git server answered " + redact.HTTPStatus(code))
		}
	}
	return why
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
