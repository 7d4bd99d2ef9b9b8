package git

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"path"

	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

const maxResponseSize = 16 << 20

// apiClient sends requests to the REST API of a git server.
type apiClient struct {
	token   secret.Value // token is zero for a public repository.
	guarded bool         // guarded is as in api.GitFetch.
}

// apiResponse is a response that has been read completely.
type apiResponse struct {
	status int
	header http.Header
	body   []byte
	// url is where the response came from, after all redirects.
	url *url.URL
}

// movedError says that the API redirects to another server.
type movedError struct{ to origin }

func (e *movedError) Error() string {
	return fmt.Sprintf("the git server's API redirects to %s, and tokens are not sent to another server: "+
		"if you trust that server, name it in --git or --git-status-url", e.to)
}

func isMoved(err error) bool {
	var moved *movedError
	return errors.As(err, &moved)
}

// send sends a request, and repeats it at the new URL of a repository that was renamed or transferred.
//
// net/http cannot follow these redirects. Gitea answers a POST with status 301, which net/http would repeat as a GET.
// That GET succeeds, and sets no status.
func (c apiClient) send(ctx context.Context, method, address string, body []byte) (*apiResponse, error) {
	for range maxRedirects {
		response, err := c.sendOnce(ctx, method, address, body)
		if err != nil {
			return nil, err
		}
		next := response.movedTo()
		if next == nil {
			return response, nil
		}
		if to := originOfURL(next); !originOfURL(response.url).sharesCredentials(to) {
			return nil, &movedError{to: to}
		}
		address = next.String()
	}
	return nil, fmt.Errorf("the git server redirected more than %d times", maxRedirects)
}

func (c apiClient) sendOnce(ctx context.Context, method, address string, body []byte) (*apiResponse, error) {
	request, err := http.NewRequestWithContext(ctx, method, address, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	if !c.token.IsZero() {
		request.Header.Set("Authorization", "Bearer "+c.token.Reveal())
	}
	if body != nil {
		request.Header.Set("Content-Type", "application/json")
	}
	client := httpClient(c.guarded, func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse })
	client.Timeout = connectTimeout
	response, err := client.Do(request)
	if err != nil {
		return nil, err
	}
	defer func() { _ = response.Body.Close() }()
	data, err := io.ReadAll(io.LimitReader(response.Body, maxResponseSize))
	if err != nil {
		return nil, err
	}
	return &apiResponse{status: response.StatusCode, header: response.Header, body: data, url: request.URL}, nil
}

// movedTo returns the new URL of the requested resource, or nil. A move changes only the repository's part of the path.
// Other redirects lead to a login page, whose status 200 must not count as a success.
func (r *apiResponse) movedTo() *url.URL {
	location := r.header.Get("Location")
	if r.status/100 != 3 || location == "" {
		return nil
	}
	next, err := r.url.Parse(location)
	if err != nil || path.Base(next.Path) != path.Base(r.url.Path) {
		return nil
	}
	return next
}
