package router

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/shoal-cluster/shoal/lb/route"
)

// authTime is how long an authentication server may take to start its response.
const authTime = 30 * time.Second

// forwardAuth returns a middleware that asks an authentication server whether a request may reach the task.
// outside is the transport for authentication servers that are not services of the cluster.
func forwardAuth(a *route.ForwardAuth, outside http.RoundTripper) step {
	to, err := url.Parse(a.Address)
	if err != nil { // route.Compile already reports an invalid URL.
		to = &url.URL{}
	}
	var more *regexp.Regexp
	if a.ResponseRegex != "" {
		more, err = regexp.Compile(a.ResponseRegex)
	}
	return func(x *exchange) bool {
		if err != nil {
			x.fail(http.StatusServiceUnavailable, "authentication for this URL is not available, because its forward auth labels are invalid.")
			return true
		}
		var body []byte
		if a.Body > 0 {
			var tooMuch error // A separate variable, because err is shared by all requests.
			if body, tooMuch = x.readBody(a.Body); tooMuch != nil {
				x.refuse(http.StatusRequestEntityTooLarge, "The request is too large.")
				return true
			}
		}
		x.isShared = true // The transport may pass an informational response to v after an error.
		v := &authResponse{to: x, header: http.Header{}}
		// The client's request continues only if the authentication server allows it.
		q := &exchange{ResponseWriter: v, r: newAuthRequest(x, a, to, body), client: x.client, host: to.Host}
		switch server, inside := x.table.authServers[authKey{x.target.Route, a}]; {
		case !inside:
			if a.ResolveLocation {
				v.base = to
			}
			askOutside(q, x.of, outside, to.Host)
		case server == nil:
			q.fail(http.StatusServiceUnavailable, "the authentication server "+to.Hostname()+" for this URL is not a "+
				"service with HTTP routes.")
		default:
			q.table, q.of, q.target = x.table, x.of, server
			x.of.forward(q)
		}
		if !v.passes() {
			x.problem, x.isInMaintenance = q.problem, q.isInMaintenance
			return true
		}
		x.user = cmp.Or(v.header.Get(a.UserHeader), x.user)
		v.name(x, a.ResponseHeaders, more)
		v.addCookies(x, a.Cookies)
		return false
	}
}

// readBody reads a request body into memory, so that it can be read again. It returns an error if the body is
// larger than the limit.
func (x *exchange) readBody(most int64) ([]byte, error) {
	if x.r.ContentLength == 0 || x.upgrade != "" {
		return nil, nil
	}
	body, err := io.ReadAll(http.MaxBytesReader(nil, x.r.Body, most))
	if tooLarge(err) {
		return nil, err
	}
	if err != nil {
		panic(http.ErrAbortHandler) // The client disconnected.
	}
	x.r.Body, x.r.ContentLength, x.r.TransferEncoding = io.NopCloser(bytes.NewReader(body)), int64(len(body)), nil
	delete(x.r.Header, "Expect") // 100 Continue was already sent.
	return body, nil
}

// newAuthRequest builds the request for the authentication server from the client's request. It includes the body
// only if the route is configured to forward it.
func newAuthRequest(x *exchange, a *route.ForwardAuth, to *url.URL, body []byte) *http.Request {
	h := x.r.Header.Clone()
	if len(a.RequestHeaders) > 0 {
		h = http.Header{}
		for _, name := range a.RequestHeaders {
			if v := x.r.Header.Values(name); len(v) > 0 {
				h[http.CanonicalHeaderKey(name)] = v
			}
		}
		for name, v := range x.r.Header {
			if strings.HasPrefix(name, "X-Forwarded-") || name == requestIDHeader {
				h[name] = v
			}
		}
	}
	// Remove headers that concern the connection, the body or the client's cache.
	for _, name := range []string{"Connection", "Upgrade", "Te", "Expect", "Range", "If-Range", "If-None-Match", "If-Modified-Since"} {
		delete(h, name)
	}
	if body == nil {
		delete(h, "Content-Encoding")
	}
	h["X-Forwarded-Method"], h["X-Forwarded-Uri"] = []string{x.r.Method}, []string{x.r.URL.RequestURI()}
	u := *to
	q := &http.Request{Method: http.MethodGet, URL: &u, Host: to.Host, Header: h, Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1}
	if a.KeepMethod {
		q.Method = x.r.Method
	}
	if len(body) > 0 {
		q.Body, q.ContentLength = io.NopCloser(bytes.NewReader(body)), int64(len(body))
	}
	return q.WithContext(x.r.Context())
}

// authResponse receives the authentication server's response. It forwards the response to the client, unless the
// server allowed the request.
type authResponse struct {
	to     *exchange
	header http.Header
	status int
	base   *url.URL // The base URL for relative redirects, or nil to leave them relative.
}

func (v *authResponse) passes() bool { return v.status >= 200 && v.status < 300 }

// Header implements http.ResponseWriter.
func (v *authResponse) Header() http.Header { return v.header }

// WriteHeader implements http.ResponseWriter.
func (v *authResponse) WriteHeader(status int) {
	if status < 200 || v.status != 0 {
		return
	}
	v.status = status
	if !v.passes() {
		maps.Copy(v.to.Header(), v.header)
		if to, err := url.Parse(v.header.Get("Location")); err == nil && v.base != nil && to.String() != "" && !to.IsAbs() {
			v.to.Header().Set("Location", v.base.ResolveReference(to).String())
		}
		v.to.WriteHeader(status)
	}
}

// Write implements http.ResponseWriter.
func (v *authResponse) Write(p []byte) (int, error) {
	if v.passes() || v.to.r.Method == http.MethodHead { // A response to HEAD has no body.
		return len(p), nil
	}
	return v.to.Write(p)
}

// Flush implements http.Flusher.
func (v *authResponse) Flush() {
	if v.status != 0 && !v.passes() {
		v.to.Flush()
	}
}

// name copies the headers that identify the user from the authentication server's response to the request for
// the task. It removes any values that the client sent for those headers.
func (v *authResponse) name(x *exchange, names []string, more *regexp.Regexp) {
	told := func(name string) bool {
		return !isHopByHop(name) && (slices.ContainsFunc(names, func(n string) bool { return strings.EqualFold(n, name) }) || more != nil && more.MatchString(name))
	}
	for name := range x.r.Header {
		if told(name) || strings.IndexByte(name, '_') >= 0 && told(withDashes(name)) {
			delete(x.r.Header, name)
		}
	}
	for name, values := range v.header {
		if told(name) {
			x.r.Header[name] = values
		}
	}
	for _, name := range []string{"Remote-User", "X-Forwarded-User", "X-Auth-Request-User", "X-Authentik-Username"} {
		if user := v.header.Get(name); user != "" && x.user == "" {
			x.user = user // The user name is written to the access log.
		}
	}
}

// addCookies adds cookies from the authentication server to the response. They replace the task's cookies
// with the same names.
func (v *authResponse) addCookies(x *exchange, names []string) {
	named := func(cookie string) bool {
		name, _, _ := strings.Cut(cookie, "=")
		return slices.Contains(names, strings.TrimSpace(name))
	}
	add := slices.DeleteFunc(slices.Clone(v.header["Set-Cookie"]), func(c string) bool { return !named(c) })
	if len(add) == 0 {
		return
	}
	x.hooks = append(x.hooks, func(_ int, h http.Header) {
		h["Set-Cookie"] = append(slices.DeleteFunc(slices.Clone(h["Set-Cookie"]), named), add...)
	})
}

// askOutside sends a request to an authentication server that is not a service of the cluster.
func askOutside(q *exchange, s *handler, t http.RoundTripper, host string) {
	if err := checkRequest(q.r, host); err != nil {
		q.refuse(http.StatusBadRequest, "The request cannot be sent to the authentication server: "+err.Error()+".")
		return
	}
	resp, err := t.RoundTrip(q.r)
	if err != nil {
		if q.r.Context().Err() != nil {
			panic(http.ErrAbortHandler) // The client disconnected.
		}
		q.fail(http.StatusBadGateway, "the authentication server "+host+" for this URL does not respond.")
		return
	}
	s.answer(q, resp, nil)
}

// newOutside returns a client for an authentication server outside the cluster.
func newOutside(a *route.ForwardAuth, may func(netip.Addr) bool) *http.Transport {
	verify := &tls.Config{InsecureSkipVerify: a.Insecure}
	if a.Roots != "" {
		verify.RootCAs = x509.NewCertPool()
		// If no root certificate can be parsed, every server certificate is rejected.
		verify.RootCAs.AppendCertsFromPEM([]byte(a.Roots))
	}
	d := &net.Dialer{Timeout: dialTime, Control: func(_, address string, _ syscall.RawConn) error {
		if at, err := netip.ParseAddrPort(address); err != nil || !may(at.Addr()) {
			return fmt.Errorf("%s is not allowed: the address is local to this host, or belongs to a task of another service", address)
		}
		return nil
	}}
	return &http.Transport{
		DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			return d.DialContext(ctx, network, address)
		},
		TLSClientConfig: verify, ForceAttemptHTTP2: true, DisableCompression: true, IdleConnTimeout: idleTime, MaxIdleConnsPerHost: maxIdle,
		TLSHandshakeTimeout: 10 * time.Second, ResponseHeaderTimeout: authTime, MaxResponseHeaderBytes: maxHead,
	}
}

// mayReach reports whether route labels may make the router connect to an IP address. The router runs in the
// host's network, and users who deploy services must not reach loopback or link-local addresses through it.
func mayReach(a netip.Addr) bool { return a.Unmap().IsGlobalUnicast() }

// authRoute returns the internal route to the tasks of an authentication server. The route has no rule, so
// clients cannot reach it.
func authRoute(service, address string) *route.Route {
	u, err := url.Parse(address)
	if err != nil {
		return nil // route.Compile already reports an invalid URL.
	}
	r := &route.Route{Service: service, Scheme: route.Scheme(u.Scheme), Port: 80, Timeout: authTime}
	if r.Scheme == route.HTTPS {
		r.Port = 443
	}
	if port, err := strconv.ParseUint(u.Port(), 10, 16); err == nil {
		r.Port = uint16(port)
	}
	r.Name = fmt.Sprintf("authentication at %s port %d", r.Scheme, r.Port)
	return r
}
