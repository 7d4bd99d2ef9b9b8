package router

import (
	"context"
	"maps"
	"net"
	"net/http"
	"net/http/httputil"

	"github.com/shoal-cluster/shoal/cluster/lib/connlimit"
	"github.com/shoal-cluster/shoal/lb/route"
)

// The web console has its own domain. The daemon serves all requests for that domain, regardless of the
// routes of services. These requests use a different socket than the router's control requests, so that no
// URL can lead a browser to the control API.

// console returns the daemon's HTTP server for the web console.
func (r *Router) console() *http.Server {
	h := r.cfg.Console
	if h == nil {
		h = http.NotFoundHandler()
	}
	return &http.Server{Handler: limitRequests(h), ErrorLog: silent(), ReadHeaderTimeout: headerTime, MaxHeaderBytes: maxRequestHead}
}

// limitRequests limits the resources that clients of the console's domain can use. Both the router process
// and the daemon need the limit: each holds memory for a request, and neither can authenticate clients on a
// worker.
func limitRequests(h http.Handler) http.Handler {
	return connlimit.Requests(h, connlimit.DefaultRequestLimits(), func(r *http.Request) net.Addr {
		return &net.TCPAddr{IP: net.ParseIP(r.Header.Get("X-Real-Ip"))}
	})
}

// consoleDomain returns the domain of the web console, or "" if there is none.
func (s *handler) consoleDomain() string {
	if host := s.console.Load(); host != nil {
		return *host
	}
	return ""
}

// serveConsole forwards a browser's request to the daemon. The browser's IP address is passed in X-Real-Ip,
// which clients cannot set themselves.
func (s *handler) serveConsole(w http.ResponseWriter, r *http.Request, c *client) {
	if !c.secure {
		s.toHTTPS(w, r)
		return
	}
	c.forwarded(r)
	s.daemon.ServeHTTP(w, r)
}

// toDaemon returns a handler that forwards requests to the daemon.
func toDaemon(dir directory) http.Handler {
	return limitRequests(&httputil.ReverseProxy{
		Transport: &http.Transport{
			DialContext:        func(ctx context.Context, _, _ string) (net.Conn, error) { return dir.dial(ctx, consoleSocket) },
			DisableCompression: true, IdleConnTimeout: idleTime,
		},
		FlushInterval: -1, // Console pages stream live updates, so do not buffer.
		ErrorLog:      silent(),
		Rewrite: func(p *httputil.ProxyRequest) {
			p.Out.URL.Scheme, p.Out.URL.Host = "http", "daemon"
			p.Out.Host = p.In.Host
			// The router handles Expect itself. The daemon's server would close the connection too early
			// after refusing a request.
			p.Out.Header.Del("Expect")
		},
		ErrorHandler: func(w http.ResponseWriter, r *http.Request, _ error) {
			w.Header().Set("Cache-Control", "no-store")
			if r.Method == http.MethodGet {
				w.Header().Set("Refresh", "3")
			}
			http.Error(w, "503: shoal is starting on this node. The page reloads automatically.", http.StatusServiceUnavailable)
		},
	})
}

// withConsole adds the console's domain to the domains that need certificates.
func withConsole(hosts map[string]route.Certificate, console string) map[string]route.Certificate {
	if console == "" {
		return hosts
	}
	all := make(map[string]route.Certificate, len(hosts)+1)
	maps.Copy(all, hosts)
	all[console] = route.Certificate{}
	return all
}
