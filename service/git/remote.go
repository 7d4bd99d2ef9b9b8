// Package git fetches a single commit from a git repository, and reports the commit's deployment status to
// the repository's server.
package git

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/format/pktline"
	"github.com/go-git/go-git/v5/plumbing/protocol/packp"
	"github.com/go-git/go-git/v5/plumbing/protocol/packp/capability"
	"github.com/go-git/go-git/v5/plumbing/transport"
	githttp "github.com/go-git/go-git/v5/plumbing/transport/http"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/outbound"
	"github.com/shoal-cluster/shoal/cluster/lib/userfile"
)

const connectTimeout = 15 * time.Second

// CheckURL validates the URL of a git repository. The error does not quote the URL.
func CheckURL(address string) error {
	_, err := endpoint(address)
	return err
}

// endpoint parses the URL of a git repository. Local paths are rejected, because they would refer to a
// manager's disk.
func endpoint(address string) (*transport.Endpoint, error) {
	e, err := transport.NewEndpoint(address)
	switch {
	case err != nil || e.Host == "" || strings.Trim(e.Path, "/") == "" || e.Protocol != "https" && e.Protocol != "http" && e.Protocol != "ssh":
		return nil, errors.New("must be https://HOST/PATH, ssh://USER@HOST/PATH or USER@HOST:PATH")
	case e.Password != "" || e.Protocol != "ssh" && hasTokenAsUser(e):
		return nil, errCredentialsInURL
	case strings.ContainsAny(address, "?#"):
		return nil, errQueryInURL
	}
	return e, nil
}

// session is a connection to a git repository, together with the refs that the repository advertises.
type session struct {
	transport.UploadPackSession
	refs    *packp.AdvRefs
	hostKey string
	origin  origin
	// redirect is the last URL that the server has redirected to, or nil.
	redirect *url.URL
}

func connect(ctx context.Context, f api.GitFetch) (*session, error) {
	e, err := endpoint(f.URL)
	if err != nil {
		return nil, err
	}
	// Enable multi_ack, because Azure DevOps requires it. go-git disables it by default because it cannot use
	// it to negotiate existing objects, but here there are no existing objects.
	transport.UnsupportedCapabilities = []capability.Capability{capability.ThinPack}
	s := &session{origin: originOf(e)}
	if e.Protocol == "ssh" {
		err = s.dialSSH(e, f)
	} else {
		err = s.dialHTTP(e, f)
	}
	if err != nil {
		return nil, err
	}
	if s.refs, err = s.AdvertisedReferencesContext(ctx); err != nil {
		_ = s.Close()
		if s.leftOrigin() && !errors.Is(unwrap(err), outbound.ErrRefused) {
			return nil, s.explainRedirect(err)
		}
		return nil, explain(err, len(f.Credentials.Reveal()) > 0)
	}
	return s, nil
}

// explainRedirect describes a failure at another origin, to which the git server has redirected the request.
func (s *session) explainRedirect(err error) error {
	if !strings.HasSuffix(s.redirect.Path, "/info/refs") {
		return fmt.Errorf("the git server redirects to a page of %s, probably a login page: "+
			"use a URL that git can read with a token", originOfURL(s.redirect))
	}
	if isRefusal(err) || errors.Is(err, transport.ErrRepositoryNotFound) {
		return fmt.Errorf("the git server redirects to %s, and credentials are not sent to another server: "+
			"use that URL, if you trust it", s.redirectURL())
	}
	return fmt.Errorf("the git server redirects to %s: %w", s.redirectURL(), explain(err, false))
}

func (s *session) dialHTTP(e *transport.Endpoint, f api.GitFetch) (err error) {
	var auth transport.AuthMethod
	if len(f.Credentials.Reveal()) > 0 {
		if auth, err = basicAuth(e.User, f.Credentials.Reveal()); err != nil {
			return err
		}
	}
	e.User = "" // go-git would log in with the user alone, so a token in its place would work.
	client := httpClient(f.Guarded, func(next *http.Request, earlier []*http.Request) error {
		s.redirect = next.URL
		return limitRedirects(earlier)
	})
	s.UploadPackSession, err = githttp.NewClient(client).NewUploadPackSession(e, auth)
	return err
}

// basicAuth returns the login for HTTPS. urlUser is the user in the repository's URL, which applies if the credentials
// have none.
func basicAuth(urlUser string, credentials []byte) (*githttp.BasicAuth, error) {
	user, token, err := Token(credentials)
	if err != nil {
		return nil, err
	}
	if urlUser != "" && urlUser == token {
		return nil, errTokenAsUser
	}
	return &githttp.BasicAuth{Username: cmp.Or(user, urlUser, "x-access-token"), Password: token}, nil
}

// Token parses git credentials for HTTPS, which have the form TOKEN or USER:TOKEN.
func Token(credentials []byte) (user, token string, err error) {
	text := string(plainText(credentials))
	switch {
	case strings.Contains(text, "PRIVATE KEY") || userfile.IsPuTTYKey([]byte(text)):
		return "", "", errors.New("the secret has an SSH key, but HTTPS needs TOKEN or USER:TOKEN")
	case text == "" || strings.ContainsFunc(text, func(r rune) bool { return r < ' ' }):
		return "", "", errors.New("the secret must be one line in UTF-8: TOKEN, or USER:TOKEN")
	}
	if user, token, ok := strings.Cut(text, ":"); ok {
		return user, token, nil
	}
	return "", text, nil
}

// plainText converts credentials to UTF-8, and removes the surrounding whitespace that editors and shells add to a
// file. It keeps data that is not text, which the callers refuse without quoting it.
func plainText(data []byte) []byte {
	text, _ := userfile.Text("the secret", data)
	return bytes.TrimSpace(text)
}

// explain converts a go-git error into an error that tells the user what to do. It omits the server's
// response body, because that could be any page of any server that a manager can reach.
func explain(err error, hasCredentials bool) error {
	refused := isRefusal(err)
	if answered, ok := errors.AsType[*githttp.Err](unwrap(err)); ok {
		return errors.New("the git server answered " + answered.Response.Status)
	}
	unexpected, otherProtocol := errors.AsType[*packp.ErrUnexpectedData](err)
	switch {
	case errors.Is(unwrap(err), outbound.ErrRefused):
		return outbound.ErrRefused
	case refused && hasCredentials:
		return errors.New("the git server does not accept the credentials: check whether the token has expired")
	case refused:
		return errNeedsCredentials
	case errors.Is(err, transport.ErrRepositoryNotFound):
		return errors.New("the git server has no such repository, or these credentials do not have access to it")
	case errors.Is(err, transport.ErrEmptyRemoteRepository):
		return errors.New("the repository has no commit yet")
	case otherProtocol && bytes.Contains(unexpected.Data, []byte("object-format=sha256")):
		return errors.New("the repository uses SHA-256 hashes, and shoal can only read repositories with SHA-1 hashes")
	case otherProtocol || errors.Is(err, pktline.ErrInvalidPktLen):
		return errors.New(`the response is not from a git server: use the same URL as for "git clone"`)
	}
	return unwrap(err)
}

func isRefusal(err error) bool {
	return errors.Is(err, transport.ErrAuthenticationRequired) || errors.Is(err, transport.ErrAuthorizationFailed)
}

// unwrap returns the cause of a go-git UnexpectedError, which errors.Unwrap cannot extract.
func unwrap(err error) error {
	if u, ok := errors.AsType[*plumbing.UnexpectedError](err); ok {
		return u.Err
	}
	return err
}
