package route

import (
	"errors"
	"fmt"
	"net/url"
	"strings"
)

// ForwardAuth is a middleware that asks an authentication server about each request. If the server responds
// with a status from 200 to 299, the request is forwarded to the task. Otherwise the client gets the server's
// response.
type ForwardAuth struct {
	// Address is the authentication server's URL. A host without a dot is the name of a service, which must
	// have HTTP routes itself. Nodes can reach the tasks of other services only if they are on the same
	// network.
	Address string
	// ResponseHeaders lists the headers of the authentication server's response that are passed to the task.
	// The client cannot set these headers. ResponseRegex selects further headers, or none if it is "".
	ResponseHeaders []string
	ResponseRegex   string
	RequestHeaders  []string // the client's headers that are sent to the authentication server; if empty, all headers are sent
	UserHeader      string   // the header in the authentication server's response that holds the user name for the access log
	Cookies         []string // the names of the cookies in the authentication server's response that are also sent to the client

	KeepMethod bool // if true, the authentication server is called with the request's own method instead of GET
	// the maximum size of a request body that is sent to the authentication server; larger requests are
	// refused; 0 sends no body
	Body int64
	// ResolveLocation is set if a relative redirect from an authentication server outside the cluster is
	// resolved against that server instead of against the route's host.
	ResolveLocation bool
	// Insecure and Roots control how the certificate of an authentication server outside the cluster is
	// verified. Roots holds CA certificates in PEM format. If it is "", the node's CA certificates are used.
	Insecure bool
	Roots    string

	by *Service // the service whose labels contain the address
}

// maxAuthBody is the maximum size of a request body that is sent to an authentication server, because the
// body must be held in memory.
const maxAuthBody = 4 << 20

// userHeaders matches the headers in which Authelia, Authentik, oauth2-proxy and other authentication servers
// identify the user.
const userHeaders = `(?i)^(Remote-(User|Groups|Name|Email)|X-Auth-Request-.*|X-Authentik-.*|X-Forwarded-(User|Groups|Email|Preferred-Username))$`

func readAuthServer(address string) (string, error) {
	const try = "use a URL such as http://authelia:9091/api/authz/forward-auth"
	if err := checkCharacters(address); err != nil {
		return "", err
	}
	u, err := url.Parse(address)
	switch {
	case err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https":
		return "", fmt.Errorf("%q is not a valid URL: %s", address, try)
	case u.User != nil:
		return "", errors.New("the URL must not contain a user: " + try)
	case u.Port() != "":
		if _, err := readPort(u.Port()); err != nil {
			return "", fmt.Errorf("%q: %w", address, err)
		}
	}
	return address, nil
}

func readForwardAuth(r *reader) []Middleware {
	a := &ForwardAuth{ResponseHeaders: r.list("authresponseheaders"), RequestHeaders: r.list("authrequestheaders")}
	var err error
	if a.Address, err = readAuthServer(r.text("address")); err != nil {
		r.fail("address", "%v", err)
	}
	if r.has("authresponseheadersregex") {
		a.ResponseRegex = r.regexp("authresponseheadersregex")
	}
	a.UserHeader, a.Cookies = r.text("headerfield"), r.list("addauthcookiestoresponse")
	a.KeepMethod, a.ResolveLocation = r.flag("preserverequestmethod"), !r.flag("preservelocationheader")
	if most := r.number("maxbodysize", -1); r.flag("forwardbody") {
		a.Body = maxAuthBody
		if most > 0 {
			a.Body = min(most, maxAuthBody)
		}
	}
	// Traefik's trustForwardHeader setting is ignored, because the client information from trusted proxies
	// always applies to everything behind those proxies.
	r.skip("trustforwardheader")
	if r.has("maxresponsebodysize") {
		r.skip("maxresponsebodysize")
		r.note("maxresponsebodysize", "this setting is ignored: the authentication server's responses are streamed, so their size is not limited")
	}
	readAuthTLS(r, a)
	return []Middleware{{ForwardAuth: a}}
}

// readAuthTLS parses the TLS settings for reaching an authentication server over HTTPS. An unsupported
// setting here never prevents the route from being served. At worst the server cannot be reached, and then
// all requests are denied.
func readAuthTLS(r *reader, a *ForwardAuth) {
	a.Insecure = r.flag("tls.insecureskipverify")
	r.skip("tls", "tls.caoptional")
	switch roots := r.text("tls.ca"); {
	case strings.HasPrefix(roots, "-----BEGIN "):
		a.Roots = roots
	case roots != "":
		r.note("tls.ca", "certificate files are not read: put the PEM certificate itself into the label")
	}
	for _, key := range []string{"tls.cert", "tls.key"} {
		if r.has(key) {
			r.skip(key)
			r.note(key, "this setting is ignored: requests to authentication servers are sent without a client certificate")
		}
	}
}

// label returns the name of the label that contains the authentication server's URL.
func (a *ForwardAuth) label(middleware string) string {
	if middleware == forwardAuthLabel {
		return middleware
	}
	return "traefik.http.middlewares." + middleware + ".forwardauth.address"
}
