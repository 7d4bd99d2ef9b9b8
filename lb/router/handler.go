package router

import (
	"errors"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/shoal-cluster/shoal/cluster/access/appsession"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/connlimit"
)

// handler serves the HTTP requests of clients.
type handler struct {
	tables *tables
	ask    func(service string) // Wakes a service that is scaled to zero. It does not block.
	// challenge returns the response to an ACME HTTP challenge, or "" if the token is unknown.
	challenge func(r *http.Request, host, token string) string
	health    healthPath
	proxies   proxies
	secure    atomic.Pointer[string] // The HTTPS port to use in redirects.
	console   atomic.Pointer[string] // The domain whose requests are forwarded to the daemon.
	daemon    http.Handler
	sessions  sessions
	log       *accessLog
	held      *heldRequests
	buffers   buffers
	// passOn is set when a new router process has replaced this process. All requests are then forwarded to
	// the new process instead of being looked up in the routing table.
	passOn    atomic.Pointer[http.HandlerFunc]
	succeeded chan struct{} // Closed when this process has been replaced.
	open      atomic.Int64  // The number of requests in progress.
}

const challengePath = "/.well-known/acme-challenge/"

// ServeHTTP implements http.Handler.
func (s *handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.ProtoMajor == 2 {
		growStack(0)
	}
	s.open.Add(1)
	defer s.open.Add(-1)
	if next := s.passOn.Load(); next != nil {
		(*next)(w, r)
		return
	}
	if len(r.TransferEncoding) > 0 && r.ProtoMajor == 1 {
		// The request may also have had a Content-Length, which net/http hides. A proxy in front of this
		// server may have used that length, so the following bytes could be a smuggled request.
		w.Header().Set("Connection", "close")
	}
	near := clientOf(r)
	if r.ContentLength != 0 && r.ProtoMajor == 1 && near.conn != nil {
		near.conn.mayBeUploading.Store(true)
	}
	c := s.proxies.client(r, near)
	if c != near {
		r.RemoteAddr = c.from // Routing rules can match on the client's IP address.
	}
	// A CDN may redirect the CA to HTTPS, so challenges are answered on both ports.
	if strings.HasPrefix(r.URL.Path, challengePath) {
		if text := s.challenge(r, hostOf(r.Host), r.URL.Path[len(challengePath):]); text != "" {
			connlimit.IgnoreBody(w, r)
			w.Header().Set("Content-Type", "text/plain")
			_, _ = w.Write([]byte(text)) // If the write fails, the CA repeats the challenge.
			return
		}
	}
	if r.Method == http.MethodConnect {
		connlimit.IgnoreBody(w, r)
		http.Error(w, "This server is not a forward proxy, and does not support CONNECT.", http.StatusMethodNotAllowed)
		return
	}
	if !wellFormed(r) {
		connlimit.IgnoreBody(w, r)
		http.Error(w, "400: the request is malformed.", http.StatusBadRequest)
		return
	}
	if r.URL.Path == api.HealthPath {
		s.health.ServeHTTP(w, r)
		return
	}
	if host := s.consoleDomain(); host != "" && hostOf(r.Host) == host {
		s.serveConsole(w, r, c)
		return
	}
	sent := takeCredentials(r)
	if s.servesLoginPath(w, r, c, sent) {
		return
	}
	uri := r.RequestURI
	t := s.tables.now.Load()
	found := findRoute(t, r, c.secure)
	if found == nil {
		s.unrouted(w, r, t, c)
		return
	}
	x := exchanges.Get().(*exchange)
	defer x.recycle()
	x.ResponseWriter, x.r, x.client, x.of = w, r, c, s
	x.table, x.target, x.start, x.uri = t, t.targets[found], time.Now(), uri
	if m := x.target.pool.now.Load(); len(m.all) == 0 && (m.sleeper != nil || m.recovery != api.RecoveryNone) {
		x.original = r.Clone(withClient(r.Context(), c))
		sent.addTo(x.original.Header)
	}
	x.credentials = sent
	x.xff = r.Header["X-Forwarded-For"]
	x.referer, x.agent = first(r.Header["Referer"]), first(r.Header["User-Agent"])
	x.upgrade = c.forwarded(r)
	x.id = newRequestID(r.Header)
	x.target.count.open.Add(1)
	defer s.finish(x)
	for _, step := range x.target.steps {
		if step(x) {
			return
		}
	}
	s.forward(x)
}

// growStack gives a new goroutine, such as that of an HTTP/2 stream, the stack that a request needs. Growing a stack costs
// time for each call on it, so it is cheaper once at the start than twice in the middle. The index and the result keep the
// compiler from removing the array.
//
//go:noinline
func growStack(index int) byte {
	var frame [4 << 10]byte
	return frame[index]
}

// succeed makes the replacement of this router process handle all further requests.
func (s *handler) succeed(next http.HandlerFunc) {
	s.passOn.Store(&next)
	close(s.succeeded)
	// This process no longer learns of revoked tokens, so the clients with a session must reconnect.
	time.AfterFunc(endTime, func() { s.sessions.endIf(func(*appsession.Session) bool { return true }) })
}

// finish counts and logs a request, also one that was aborted by a panic.
func (s *handler) finish(x *exchange) {
	x.compression.close()
	x.admission.release()
	took := time.Since(x.start)
	x.target.count.open.Add(-1)
	if x.passed {
		return
	}
	x.target.count.add(x.status, took)
	x.countResponse(x.start.Add(took))
	if x.toCanary {
		x.target.fresh.add(x.status, took-x.held) // The time spent waiting for a task does not count against the canary.
	}
	s.log.add(x, took)
}

func (s *handler) unrouted(w http.ResponseWriter, r *http.Request, t *table, c *client) {
	if !c.secure && t.Redirects(r) {
		s.toHTTPS(w, r)
		return
	}
	connlimit.IgnoreBody(w, r)
	notice{status: http.StatusNotFound, message: "There is no site at this URL."}.write(w, r)
}

// toHTTPS redirects a plain HTTP request to the same URL with HTTPS.
func (s *handler) toHTTPS(w http.ResponseWriter, r *http.Request) {
	host := hostOf(r.Host)
	if p := s.secure.Load(); p != nil && *p != "" && *p != "443" {
		host = net.JoinHostPort(strings.Trim(host, "[]"), *p)
	}
	connlimit.IgnoreBody(w, r)
	w.Header().Set("Location", "https://"+host+r.URL.RequestURI())
	w.WriteHeader(http.StatusPermanentRedirect)
}

// hostOf returns a Host header without its port.
func hostOf(host string) string {
	if h, _, err := net.SplitHostPort(host); err == nil {
		host = h
		if strings.Contains(h, ":") {
			host = "[" + h + "]"
		}
	}
	return strings.ToLower(host)
}

func first(values []string) string {
	if len(values) == 0 {
		return ""
	}
	return values[0]
}

// tooLarge reports whether a body was larger than the route allows.
func tooLarge(err error) bool {
	var tooLarge *http.MaxBytesError
	return errors.As(err, &tooLarge)
}
