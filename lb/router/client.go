package router

import (
	"context"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"

	"golang.org/x/net/http/httpguts"
)

// client describes the remote end of a connection. The values that requests need are computed once per connection.
type client struct {
	from   string // The IP address and port.
	addr   netip.Addr
	text   string
	site   string // The key for rate limits: see siteOf.
	secure bool
	conn   *conn // It is set only if http.Server serves the connection.
	// These header values are shared between requests and must not be modified.
	ip, proto, port [1]string
	hosts           atomic.Pointer[hostHeaders]
}

// hostHeaders caches the forwarding headers for the host that the client requested last.
type hostHeaders struct {
	host                 string
	forwarded, xforwards [1]string
}

type clientKey struct{}

func newClient(from string, secure bool, port string) *client {
	c := &client{from: from, secure: secure, text: from, proto: [1]string{"http"}, port: [1]string{port}}
	if at, err := netip.ParseAddrPort(from); err == nil {
		c.addr = at.Addr().Unmap().WithZone("")
		c.text = c.addr.String()
	}
	if secure {
		c.proto[0] = "https"
	}
	c.site = siteOf(c.addr, c.text)
	c.ip[0] = c.text
	return c
}

func withClient(ctx context.Context, c *client) context.Context {
	return context.WithValue(ctx, clientKey{}, c)
}

// withConn adds information about the client of a new connection to the context, as withClient does. For a
// connection from a proxy, the real client is determined later.
func withConn(ctx context.Context, c net.Conn) context.Context {
	find := func() *client {
		from := c.RemoteAddr().String() // Call this first, because it reads the PROXY protocol header.
		secure, port, below := isTLS(c), portOf(c.LocalAddr()), connBelow(c)
		if !secure && below != nil && below.preface != nil && below.preface.secure {
			secure, port = true, "443"
		}
		found := newClient(from, secure, port)
		found.conn = below
		return found
	}
	if behindProxy(c) {
		return context.WithValue(ctx, clientKey{}, sync.OnceValue(find))
	}
	return withClient(ctx, find())
}

func clientOf(r *http.Request) *client {
	if conn, ok := r.Context().(*connContext); ok {
		return conn.client
	}
	switch c := r.Context().Value(clientKey{}).(type) {
	case *client:
		return c
	case func() *client:
		return c()
	}
	return newClient(r.RemoteAddr, r.TLS != nil, "")
}

func portOf(a net.Addr) string {
	_, port, _ := net.SplitHostPort(a.String())
	return port
}

var quoteEscaper = strings.NewReplacer(`\`, `\\`, `"`, `\"`)

// forHost returns the forwarding headers that contain the requested host.
func (c *client) forHost(host string) *hostHeaders {
	if h := c.hosts.Load(); h != nil && h.host == host {
		return h
	}
	who := c.text
	if c.addr.Is6() {
		who = `"[` + who + `]"`
	}
	h := &hostHeaders{host: host, xforwards: [1]string{host}}
	// Escape quotes and backslashes, which are not valid in a host. Otherwise a client could inject fields
	// into the Forwarded header.
	quoted := quoteEscaper.Replace(host)
	h.forwarded[0] = "for=" + who + `;host="` + quoted + `";proto=` + c.proto[0]
	c.hosts.Store(h)
	return h
}

// forwarded replaces the headers that say where a request came from, and removes hop-by-hop headers. upgrade
// is the protocol that the client wants to switch to.
func (c *client) forwarded(r *http.Request) (upgrade string) {
	h := r.Header
	if conn, ok := h["Connection"]; ok {
		for _, v := range conn {
			for name := range strings.SplitSeq(v, ",") {
				switch name = strings.TrimSpace(name); {
				case strings.EqualFold(name, "upgrade") && r.ProtoMajor == 1:
					upgrade = h.Get("Upgrade")
				case name != "":
					h.Del(name)
				}
			}
		}
	}
	trailers := false
	for name := range h {
		switch {
		case name == "Te":
			for _, v := range h[name] {
				trailers = trailers || strings.Contains(strings.ToLower(v), "trailers")
			}
			delete(h, name)
		case isProxyHeader(name), isLoginHeader(name):
			delete(h, name)
		case strings.IndexByte(name, '_') >= 0 && isProxyHeader(withDashes(name)):
			delete(h, name) // Many frameworks treat X_Forwarded_For as X-Forwarded-For.
		case len(name) == len(requestIDHeader) && strings.IndexByte(name, '_') >= 0 && withDashes(name) == requestIDHeader:
			delete(h, name)
		}
	}
	if trailers {
		h["Te"] = []string{"trailers"}
	}
	if upgrade != "" {
		h["Connection"], h["Upgrade"] = []string{"Upgrade"}, []string{upgrade}
	}
	of := c.forHost(r.Host)
	h["X-Forwarded-For"], h["X-Real-Ip"], h["X-Forwarded-Proto"], h["X-Forwarded-Port"] = c.ip[:], c.ip[:], c.proto[:], c.port[:]
	h["X-Forwarded-Host"], h["Forwarded"] = of.xforwards[:], of.forwarded[:]
	return upgrade
}

// isProxyHeader reports whether a header must not be passed from the client to the task, because it is a hop-by-hop
// header or says where the request came from.
func isProxyHeader(name string) bool {
	switch name {
	case "Forwarded", "X-Real-Ip", "X-Original-Forwarded-For", "X-Client-Ip", "True-Client-Ip", "X-Cluster-Client-Ip":
		return true
	}
	return len(name) > 12 && name[:12] == "X-Forwarded-" || isHopByHop(name)
}

// isHopByHop reports whether a header applies only to a single connection or determines where a message ends.
func isHopByHop(name string) bool {
	switch name {
	case "Connection", "Keep-Alive", "Proxy-Connection", "Proxy-Authorization", "Transfer-Encoding", "Trailer", "Upgrade",
		"Http2-Settings", "Content-Length", "Host":
		return true
	}
	return false
}

func withDashes(name string) string {
	return http.CanonicalHeaderKey(strings.ReplaceAll(name, "_", "-"))
}

// wellFormed reports whether a request can be forwarded as HTTP/1.1. HTTP/2 allows spaces in places where
// they would start a new field in HTTP/1.1.
func wellFormed(r *http.Request) bool {
	return r.ProtoMajor == 1 || httpguts.ValidHeaderFieldName(r.Method) && httpguts.ValidHostHeader(r.Host) && isWord(r.RequestURI)
}
