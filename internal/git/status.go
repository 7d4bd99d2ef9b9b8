package git

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"shoal/internal/secret/redact"
)

// Status is the mark that a repository's server shows beside a commit.
type Status struct {
	Commit string
	// Context tells it from the commit's other statuses. A later one with the same replaces it.
	Context     string
	State       State
	Description string
}

// State is a word of GitHub and Gitea. GitLab has others.
type State string

// The states of a commit.
const (
	Pending State = "pending"
	Success State = "success"
	Failure State = "failure"
	// Canceled says that a later commit has taken its place.
	Canceled State = "error"
)

// maxDescription is GitHub's limit, in characters.
const maxDescription = 140

// SetStatus sets the status of a commit at GitHub, Gitea, Forgejo or GitLab. An address does not say which of them
// the server is, so their endpoints are tried until one exists. guarded is as in api.GitFetch.
func SetStatus(ctx context.Context, address, token string, guarded bool, s Status) error {
	endpoints, err := statusEndpoints(address, s.Commit)
	if err != nil {
		return err
	}
	if text := []rune(s.Description); len(text) > maxDescription {
		s.Description = string(text[:maxDescription-1]) + "…"
	}
	// A redirect leads to a login page, which answers 200.
	client := &http.Client{
		Transport: httpTransport(guarded), Timeout: connectTimeout,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	why := errors.New("the server has no statuses of commits as GitHub, GitLab and Gitea have, or the token may not set them")
	for _, to := range endpoints {
		state := s.State
		if strings.Contains(to, "/api/v4/") {
			state = map[State]State{Pending: "running", Success: "success", Failure: "failed", Canceled: "canceled"}[state]
		}
		body, err := json.Marshal(map[string]string{"state": string(state), "context": s.Context, "description": s.Description})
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
			why = fmt.Errorf("the token may not set statuses of commits (%s)", redact.HTTPStatus(code))
		case code == http.StatusBadRequest || code == http.StatusTooManyRequests || code/100 == 5:
			return errors.New("the server answers " + redact.HTTPStatus(code))
		}
	}
	return why
}

func statusEndpoints(address, commit string) ([]string, error) {
	e, err := endpoint(address)
	if err != nil {
		return nil, err
	}
	project := strings.TrimSuffix(strings.Trim(e.Path, "/"), ".git")
	host := strings.Trim(e.Host, "[]")
	base := "https://" + strings.TrimSuffix(net.JoinHostPort(host, ""), ":")
	if e.Protocol != "ssh" {
		base = e.Protocol + strings.TrimPrefix(base, "https")
		if e.Port != 0 {
			base += ":" + strconv.Itoa(e.Port)
		}
	}
	github, gitlab := "/repos/"+project+"/statuses/"+commit, base+"/api/v4/projects/"+url.PathEscape(project)+"/statuses/"+commit
	switch host {
	case "github.com", "ssh.github.com":
		return []string{"https://api.github.com" + github}, nil
	case "gitlab.com":
		return []string{gitlab}, nil
	}
	return []string{base + "/api/v1" + github, gitlab, base + "/api/v3" + github}, nil
}
