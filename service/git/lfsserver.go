package git

import (
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/outbound"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/lib/secret/redact"
)

const (
	lfsMediaType = "application/vnd.git-lfs+json"
	// maxLFSAnswer limits the size of a response of the batch API or of git-lfs-authenticate.
	maxLFSAnswer = 4 << 20
	batchTimeout = time.Minute
	maxRedirects = 10
)

// lfsLink is a URL with the headers that a request to it needs. The batch API and git-lfs-authenticate answer with it.
type lfsLink struct {
	Href   string            `json:"href"`
	Header map[string]string `json:"header"`
}

// lfsAnswer is what the batch API says about one object.
type lfsAnswer struct {
	OID           string `json:"oid"`
	Authenticated bool   `json:"authenticated"`
	Actions       struct {
		Download *lfsLink `json:"download"`
	} `json:"actions"`
	Error *struct {
		Code int `json:"code"`
	} `json:"error"`
}

// lfsServer is the Git LFS API of a repository.
type lfsServer struct {
	lfsLink
	guarded bool
	// authorization is the header with the repository's credentials, if it has any. It is only sent to home.
	authorization secret.Value
	home          origin
}

// findLFSServer returns the Git LFS API of a repository, in the same way as Git LFS: from .lfsconfig, from the SSH
// server, or from the repository's URL.
func findLFSServer(ctx context.Context, repository api.GitFetch, lfsconfig []byte) (*lfsServer, error) {
	e, err := endpoint(repository.URL)
	if err != nil {
		return nil, err
	}
	settings, err := parseConfig(".lfsconfig", lfsconfig)
	if err != nil {
		return nil, err
	}
	s := &lfsServer{guarded: repository.Guarded, home: originOf(e)}
	s.Href = cmp.Or(settings.Section("lfs").Option("url"), settings.Section("remote").Subsection("origin").Option("lfsurl"))
	s.guarded = s.guarded || repository.GuardsOthers && s.Href != ""
	if e.Protocol == "ssh" && !strings.HasPrefix(s.Href, "http") {
		if s.lfsLink, err = authenticateLFS(ctx, e, repository); err != nil {
			return nil, err
		}
	}
	if repository.OwnRepositoryOnly && s.Href != "" {
		return s, nil
	}
	s.Href = cmp.Or(s.Href, s.home.web().urlAt(strings.TrimSuffix(strings.Trim(e.Path, "/"), ".git")+".git/info/lfs"))
	if e.Protocol != "ssh" && len(repository.Credentials.Reveal()) > 0 {
		auth, err := basicAuth(e.User, repository.Credentials.Reveal())
		if err != nil {
			return nil, err
		}
		s.authorization = secret.New("Basic " + base64.StdEncoding.EncodeToString([]byte(auth.Username+":"+auth.Password)))
	}
	return s, nil
}

// batch asks where objects can be downloaded. The result is keyed by their hashes.
func (s *lfsServer) batch(ctx context.Context, objects []lfsObject) (map[string]lfsAnswer, error) {
	ctx, cancel := context.WithTimeout(ctx, batchTimeout)
	defer cancel()
	question, err := json.Marshal(map[string]any{"operation": "download", "transfers": []string{"basic"}, "objects": objects})
	if err != nil {
		return nil, err
	}
	link := lfsLink{Href: strings.TrimRight(s.Href, "/") + "/objects/batch", Header: s.Header}
	body, err := s.request(ctx, link, true, question)
	if err != nil {
		return nil, err
	}
	defer body.Close()
	var response struct {
		Objects []lfsAnswer `json:"objects"`
	}
	if err := json.NewDecoder(io.LimitReader(body, maxLFSAnswer)).Decode(&response); err != nil {
		return nil, cmp.Or(ctx.Err(), errors.New("the response is not from a Git LFS server"))
	}
	answers := map[string]lfsAnswer{}
	for _, a := range response.Objects {
		answers[a.OID] = a
	}
	return answers, nil
}

// open starts the download of an object.
func (s *lfsServer) open(ctx context.Context, a lfsAnswer) (io.ReadCloser, error) {
	switch {
	case a.Error != nil && a.Error.Code == http.StatusNotFound:
		return nil, errors.New(`the Git LFS server does not have it: upload it with "git lfs push --all"`)
	case a.Error != nil:
		return nil, errors.New("the Git LFS server answered " + redact.HTTPStatus(a.Error.Code))
	case a.Actions.Download == nil:
		return nil, errors.New("the Git LFS server offers no download for it")
	}
	return s.request(ctx, *a.Actions.Download, !a.Authenticated, nil)
}

// request sends a GET request, or a POST request if there is a body. Its errors quote neither the response nor the URL,
// which often has a signature in its query.
func (s *lfsServer) request(ctx context.Context, link lfsLink, withCredentials bool, body []byte) (io.ReadCloser, error) {
	method := http.MethodGet
	if body != nil {
		method = http.MethodPost
	}
	r, err := http.NewRequestWithContext(ctx, method, link.Href, bytes.NewReader(body))
	if err != nil || r.URL.Scheme != "https" && r.URL.Scheme != "http" {
		return nil, errors.New("the URL of the Git LFS server must begin with https:// or http://")
	}
	if body != nil {
		r.Header.Set("Accept", lfsMediaType)
		r.Header.Set("Content-Type", lfsMediaType)
	}
	first := originOfURL(r.URL)
	if withCredentials && !s.authorization.IsZero() && s.home.sharesCredentials(first) {
		r.Header.Set("Authorization", s.authorization.Reveal())
	}
	for name, value := range link.Header {
		r.Header.Set(name, value)
	}
	answer, err := httpClient(s.guarded, func(next *http.Request, earlier []*http.Request) error {
		// net/http would send the headers to another port or a subdomain.
		if !first.sharesCredentials(originOfURL(next.URL)) {
			next.Header.Del("Authorization")
			next.Header.Del("Referer")
			for name := range link.Header {
				next.Header.Del(name)
			}
		}
		return limitRedirects(earlier)
	}).Do(r)
	if errors.Is(err, outbound.ErrRefused) {
		return nil, outbound.ErrRefused
	}
	if err != nil {
		return nil, fmt.Errorf("connect to the Git LFS server %s: %w", first, redact.ConnectionError(err))
	}
	if answer.StatusCode != http.StatusOK {
		_ = answer.Body.Close()
		return nil, fmt.Errorf("the Git LFS server %s answered %s", first, redact.HTTPStatus(answer.StatusCode))
	}
	return answer.Body, nil
}

func limitRedirects(earlier []*http.Request) error {
	if len(earlier) >= maxRedirects {
		return fmt.Errorf("the server redirected more than %d times", maxRedirects)
	}
	return nil
}
