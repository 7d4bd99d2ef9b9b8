package router

import (
	"context"
	"net"
	"net/http"
	"net/http/httputil"
	"net/netip"
	"strings"
)

// A proxy process that has been replaced can still receive requests on keep-alive client connections. Its
// list of tasks is no longer updated, so it forwards these requests to requests.sock, where the replacement
// process serves them. The two processes can be of different releases, so this protocol must not change:
// HTTP/1.1, or HTTP/2 without TLS if the client uses HTTP/2, plus the following headers.
const (
	fromHeader   = "Shoal-Client" // the client's IP address and port
	secureHeader = "Shoal-Secure" // the HTTPS port, if the client connected with HTTPS
	plainHeader  = "Shoal-Plain"  // the HTTP port, if the client connected with plain HTTP
)

// forwardToReplacement returns the handler that a replaced proxy process uses to forward requests to its replacement.
func forwardToReplacement(dir directory) http.HandlerFunc {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) { return dir.dial(ctx, requestsSocket) }
	one := &http.Transport{DialContext: dial, DisableCompression: true, IdleConnTimeout: idleTime}
	two := &http.Transport{DialContext: dial, DisableCompression: true, IdleConnTimeout: idleTime, Protocols: new(http.Protocols)}
	two.Protocols.SetUnencryptedHTTP2(true)
	proxy := func(t *http.Transport) *httputil.ReverseProxy {
		return &httputil.ReverseProxy{
			Transport:     t,
			FlushInterval: -1,
			ErrorLog:      silent(),
			Rewrite: func(p *httputil.ProxyRequest) {
				p.Out.URL.Scheme, p.Out.URL.Host = "http", "router"
				p.Out.Host = p.In.Host
				// Restore the forwarding headers, which ReverseProxy removes before it calls Rewrite.
				for name, values := range p.In.Header {
					if name == "Forwarded" || strings.HasPrefix(name, "X-Forwarded-") {
						p.Out.Header[name] = values
					}
				}
				c := clientOf(p.In)
				p.Out.Header.Del(secureHeader)
				p.Out.Header.Del(plainHeader)
				p.Out.Header.Set(fromHeader, p.In.RemoteAddr)
				if c.secure {
					p.Out.Header.Set(secureHeader, c.port[0])
				} else {
					p.Out.Header.Set(plainHeader, c.port[0])
				}
			},
			ErrorHandler: func(w http.ResponseWriter, _ *http.Request, _ error) {
				http.Error(w, "503: no service has routes on this host any more.", http.StatusServiceUnavailable)
			},
		}
	}
	first, second := proxy(one), proxy(two)
	return func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Upgrade") == "" {
			w.Header().Set("Connection", "close") // The client's next request then opens a new connection to the replacement process.
		}
		if r.ProtoMajor == 2 {
			second.ServeHTTP(w, r)
			return
		}
		first.ServeHTTP(w, r)
	}
}

// serveForwarded wraps a handler to serve requests that the previous proxy process forwards to this process.
func serveForwarded(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		from, secure, port := r.Header.Get(fromHeader), r.Header.Get(secureHeader), r.Header.Get(plainHeader)
		if _, err := netip.ParseAddrPort(from); err != nil {
			http.Error(w, "this socket only accepts requests forwarded by another reverse proxy process", http.StatusBadRequest)
			return
		}
		if secure != "" {
			port = secure
		}
		r.Header.Del(fromHeader)
		r.Header.Del(secureHeader)
		r.Header.Del(plainHeader)
		r.RemoteAddr = from
		next.ServeHTTP(w, r.WithContext(withClient(r.Context(), newClient(from, secure != "", port))))
	})
}
