package git

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/url"
	"path"
	"strconv"
	"strings"

	"github.com/go-git/go-git/v5/plumbing/transport"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// This file decides which URLs a commit's submodules and Git LFS files are fetched from, and which of these URLs get
// the stack's credentials. A commit can name any URL, so credentials go only to the origin that the user has named.

var defaultPorts = map[string]int{"http": 80, "https": 443, "ssh": 22}

// origin is the scheme, host and port of a URL.
type origin struct {
	scheme, host string
	port         int
}

func originOf(e *transport.Endpoint) origin {
	return origin{scheme: e.Protocol, host: strings.ToLower(strings.Trim(e.Host, "[]")), port: cmp.Or(e.Port, defaultPorts[e.Protocol])}
}

func originOfURL(u *url.URL) origin {
	port, _ := strconv.Atoi(u.Port()) // Without a port, the default applies.
	return originOf(&transport.Endpoint{Protocol: u.Scheme, Host: u.Hostname(), Port: port})
}

// String returns the origin as a URL without a path.
func (o origin) String() string {
	address := net.JoinHostPort(o.host, strconv.Itoa(o.port))
	return o.scheme + "://" + strings.TrimSuffix(address, ":"+strconv.Itoa(defaultPorts[o.scheme]))
}

// web returns the origin of the server's HTTP interface. For SSH, that is the same host with HTTPS.
func (o origin) web() origin {
	if o.scheme == "ssh" {
		return origin{scheme: "https", host: o.host, port: 443}
	}
	return o
}

// sharesCredentials reports whether credentials for this origin may be sent to another one. Apart from the origin
// itself, that is only the HTTPS interface of a server that was named with plain HTTP.
func (o origin) sharesCredentials(to origin) bool {
	isUpgrade := o.scheme == "http" && o.port == 80 && to == origin{scheme: "https", host: o.host, port: 443}
	return o == to || isUpgrade
}

// CredentialsFor returns the credentials for address, given those of the repository at the URL home. It returns nil if
// address is at another origin.
func CredentialsFor(address, home string, credentials []byte) []byte {
	to, badAddress := endpoint(address)
	own, badHome := endpoint(home)
	if badAddress != nil || badHome != nil || !originOf(own).sharesCredentials(originOf(to)) {
		return nil
	}
	return withUserOfURL(home, credentials)
}

// withUserOfURL turns a token into USER:TOKEN if the HTTPS URL that it belongs to has a user. Other URLs on that server
// often have no user, or the user of the developer who has copied them.
func withUserOfURL(address string, credentials []byte) []byte {
	e, err := endpoint(address)
	if err != nil || e.Protocol == "ssh" || e.User == "" {
		return credentials
	}
	user, token, err := Token(credentials)
	if err != nil || user != "" {
		return credentials
	}
	return []byte(e.User + ":" + token)
}

// urlAt returns the URL of a path at an origin.
func (o origin) urlAt(dir string) string { return o.String() + "/" + strings.TrimLeft(dir, "/") }

// submoduleRequest returns the request for a submodule's repository. address is its URL in .gitmodules, which may be
// relative to parentURL. main is the request for the stack's own repository.
func submoduleRequest(main api.GitFetch, parentURL, address string) (api.GitFetch, error) {
	if strings.HasPrefix(address, "./") || strings.HasPrefix(address, "../") {
		var err error
		if address, err = resolveRelative(parentURL, address); err != nil {
			return api.GitFetch{}, err
		}
	}
	if rest, ok := strings.CutPrefix(address, "git://"); ok {
		address = "https://" + rest
	}
	e, err := endpoint(address)
	if err != nil {
		return api.GitFetch{}, fmt.Errorf("its URL in .gitmodules %w", err)
	}
	own, err := endpoint(main.URL)
	if err != nil {
		return api.GitFetch{}, err
	}
	home, to := originOf(own), originOf(e)
	f := api.GitFetch{URL: address, Guarded: main.Guarded}
	if to.scheme == "ssh" && to != home {
		// There is no SSH key for this server, but git servers offer the same path over HTTPS.
		to = to.web()
		if to.host == home.host {
			to = home.web()
		}
		f.URL = to.urlAt(e.Path)
	}
	f.GuardsOthers = main.GuardsOthers
	f.Guarded = f.Guarded || main.GuardsOthers && to != home
	if home.sharesCredentials(to) {
		if main.OwnRepositoryOnly {
			f.URL = to.web().urlAt(e.Path)
			return f, nil
		}
		f.Credentials, f.HostKey = main.Credentials, main.HostKey
	}
	return f, nil
}

// resolveRelative applies a relative submodule URL to the URL of the parent repository. As in git, "../other" is a
// repository next to the parent.
func resolveRelative(parentURL, relative string) (string, error) {
	var server, dir string
	if scheme, rest, ok := strings.Cut(parentURL, "://"); ok {
		host, after, _ := strings.Cut(rest, "/")
		server, dir = scheme+"://"+host+"/", after
	} else { // The URL has the form USER@HOST:PATH.
		i := strings.LastIndex(parentURL, ":") + 1
		server, dir = parentURL[:i], parentURL[i:]
	}
	joined := path.Join(dir, relative)
	if joined == ".." || strings.HasPrefix(joined, "../") {
		return "", errors.New("its relative URL in .gitmodules leads above the root of the server")
	}
	return server + joined, nil
}

// repository returns the request that the session was opened with, adjusted to the URL that the server has redirected to.
func (s *session) repository(f api.GitFetch) api.GitFetch {
	if s.redirect == nil {
		return f
	}
	moved := api.GitFetch{URL: s.redirectURL(), Guarded: f.Guarded, OwnRepositoryOnly: f.OwnRepositoryOnly, GuardsOthers: f.GuardsOthers}
	if !s.leftOrigin() {
		moved.Credentials = f.Credentials
	}
	return moved
}

// redirectURL returns the URL of the repository that the server has redirected to.
func (s *session) redirectURL() string {
	return originOfURL(s.redirect).urlAt(strings.TrimSuffix(s.redirect.EscapedPath(), "/info/refs"))
}

// leftOrigin reports whether the server has redirected to an origin that does not get the credentials.
func (s *session) leftOrigin() bool {
	return s.redirect != nil && !s.origin.sharesCredentials(originOfURL(s.redirect))
}

// tokenPrefixes are the beginnings of the access tokens of GitHub, GitLab and Atlassian.
var tokenPrefixes = []string{"ghp_", "gho_", "ghs_", "ghu_", "github_pat_", "glpat-", "gldt-", "ATATT", "ATCTT", "ATBB"}

// maxUser is the length of the longest user name that an HTTPS URL may contain. Anything longer is probably a token.
const maxUser = 30

// hasTokenAsUser reports whether the user in an HTTPS URL looks like an access token. Bitbucket puts the account's name
// there, and Azure DevOps the organization, which is also the first part of the path.
func hasTokenAsUser(e *transport.Endpoint) bool {
	for _, prefix := range tokenPrefixes {
		if strings.HasPrefix(e.User, prefix) {
			return true
		}
	}
	return len(e.User) > maxUser && !strings.HasPrefix(e.Path, "/"+e.User+"/")
}
