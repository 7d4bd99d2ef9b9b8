package router

import (
	"context"
	"maps"
	"net"
	"net/http"
	"net/http/httputil"

	"shoal/internal/connlimit"
	"shoal/lb/route"
)

// The console has a host for itself: the daemon answers all requests for it, whatever routes services
// have. Its socket is not that of the process's questions, so no path leads a browser there.

// console returns the daemon's server for browsers.
func (r *Router) console() *http.Server {
	h := r.cfg.Console
	if h == nil {
		h = http.NotFoundHandler()
	}
	return &http.Server{Handler: limitRequests(h), ErrorLog: silent(), ReadHeaderTimeout: headerTime, MaxHeaderBytes: maxRequestHead}
}

// limitRequests bounds what the clients of the console's host can cost. Both the process and the daemon need it:
// each holds memory for a request, and neither can authenticate clients on a worker.
func limitRequests(h http.Handler) http.Handler {
	return connlimit.Requests(h, connlimit.DefaultRequestLimits(), func(r *http.Request) net.Addr {
		return &net.TCPAddr{IP: net.ParseIP(r.Header.Get("X-Real-Ip"))}
	})
}

// serveConsole has the daemon answer a browser. Its address is in X-Real-Ip, which it cannot set itself.
func (s *handler) serveConsole(w http.ResponseWriter, r *http.Request, c *client) {
	if !c.secure {
		s.toHTTPS(w, r)
		return
	}
	c.forwarded(r)
	s.daemon.ServeHTTP(w, r)
}

// toDaemon passes requests on to the daemon.
func toDaemon(dir directory) http.Handler {
	return limitRequests(&httputil.ReverseProxy{
		Transport: &http.Transport{
			DialContext:        func(ctx context.Context, _, _ string) (net.Conn, error) { return dir.dial(ctx, consoleSocket) },
			DisableCompression: true, IdleConnTimeout: idleTime,
		},
		FlushInterval: -1, // pages follow the cluster
		ErrorLog:      silent(),
		Rewrite: func(p *httputil.ProxyRequest) {
			p.Out.URL.Scheme, p.Out.URL.Host = "http", "daemon"
			p.Out.Host = p.In.Host
			p.Out.Header.Del("Expect") // this server answers it; the daemon's would close too early after a refusal
		},
		ErrorHandler: func(w http.ResponseWriter, r *http.Request, _ error) {
			w.Header().Set("Cache-Control", "no-store")
			if r.Method == http.MethodGet {
				w.Header().Set("Refresh", "3")
			}
			http.Error(w, "503: shoal is starting on this node. The page loads again by itself.", http.StatusServiceUnavailable)
		},
	})
}

// withConsole adds the console's host to those that need certificates.
func withConsole(hosts map[string]route.Certificate, console string) map[string]route.Certificate {
	if console == "" {
		return hosts
	}
	all := make(map[string]route.Certificate, len(hosts)+1)
	maps.Copy(all, hosts)
	all[console] = route.Certificate{}
	return all
}
