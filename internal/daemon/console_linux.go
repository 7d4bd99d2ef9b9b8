package daemon

import (
	"context"
	"io"
	"log"
	"net/http"
	"net/http/httputil"
	"path"
	"sync/atomic"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/build"
	"github.com/shoal-cluster/shoal/cluster/rpc"
	"github.com/shoal-cluster/shoal/internal/console"
	"github.com/shoal-cluster/shoal/internal/httpapi"
	"github.com/shoal-cluster/shoal/lb/router"
)

// consoleMount is the URL path prefix at which managers serve the web console requests that other nodes
// forward from browsers. The forwarding node does not vouch for the user's identity, so it cannot grant any
// permissions; see httpapi.Visitors.
var consoleMount = rpc.Mount{Prefix: "/shoal/console", Who: rpc.Nodes, Where: rpc.AnyNode}

// consoleHandler handles the requests that the node's reverse proxy receives for the web console's domain. A
// manager serves them itself, and any other node forwards them to a manager. The reverse proxy keeps running
// when the node joins or leaves a cluster.
type consoleHandler struct {
	own       http.Handler // serves the web console on this node while the node is a manager; set before the first request
	isManager func() bool
	managers  atomic.Pointer[rpc.AnyManager] // nil if the node is not in a cluster
	// apps is the login in front of routes, which begins at the console.
	apps appSessions
}

// serve sets up the web console on top of the node's own API, for use while the node is a manager.
func (b *consoleHandler) serve(api http.Handler, n *node, info build.Info, log *zap.Logger) error {
	b.isManager = func() bool { return n.Replica() != nil }
	b.apps.serve(n)
	site, err := console.NewSite(console.SiteConfig{
		API: httpapi.AsNetworkClients(api), AppCode: b.apps.authority.IssueCode, Build: info, Log: log,
		Host: func() string {
			if c := n.Replica(); c != nil && c.View().Cluster() != nil {
				return c.View().Cluster().Console()
			}
			return ""
		},
		Issuers: func() []access.Issuer {
			if c := n.Replica(); c != nil {
				return c.Issuers()
			}
			return nil
		},
	})
	b.own = withTunnel(withHooks(site, httpapi.AsNetworkClients(api)), &n.apiTunnel)
	return err
}

// withTunnel routes the connections of API clients to the tunnel, and all other requests to the console.
func withTunnel(site, tunnel http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == router.APITunnelPath {
			tunnel.ServeHTTP(w, r)
			return
		}
		site.ServeHTTP(w, r)
	})
}

// withHooks routes webhook calls on the web console's domain to the API, and all other requests to the console.
func withHooks(site, visitors http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if call, _ := path.Match(api.HookPath("*"), r.URL.Path); !call || r.Method != http.MethodPost {
			site.ServeHTTP(w, r)
			return
		}
		w.Header().Set("Content-Security-Policy", "default-src 'none'")
		r.RemoteAddr = r.Header.Get("X-Real-Ip")
		visitors.ServeHTTP(w, r)
	})
}

// ServeHTTP implements http.Handler.
func (b *consoleHandler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if b.isManager() {
		b.own.ServeHTTP(w, r)
		return
	}
	managers := b.managers.Load()
	if managers == nil {
		unreachable(w, r, nil)
		return
	}
	// The body is streamed, so the manager applies its own size limits and responds as it would to a direct request.
	(&httputil.ReverseProxy{
		Transport: managers, FlushInterval: -1, ErrorLog: log.New(io.Discard, "", 0), ErrorHandler: unreachable,
		Rewrite: func(p *httputil.ProxyRequest) {
			p.Out.URL.Scheme, p.Out.URL.Host = "https", "manager"
			p.Out.URL.Path, p.Out.URL.RawPath = consoleMount.Prefix+p.In.URL.Path, ""
			p.Out.Host = p.In.Host
		},
	}).ServeHTTP(w, r)
}

func unreachable(w http.ResponseWriter, r *http.Request, _ error) {
	w.Header().Set("Cache-Control", "no-store")
	if r.Method == http.MethodGet {
		w.Header().Set("Refresh", "3")
	}
	http.Error(w, "503: this node cannot reach any manager. The page reloads automatically.", http.StatusServiceUnavailable)
}

// isFromConsole reports whether the web console has written a response. It sets a security policy in every response.
func isFromConsole(r *http.Response) bool {
	return r.Header.Get("Content-Security-Policy") != "" || r.StatusCode == http.StatusSwitchingProtocols
}

// join forwards web console requests to the managers until ctx is canceled.
func (b *consoleHandler) join(ctx context.Context, c *rpc.Client) error {
	managers := rpc.NewAnyManager(c, isFromConsole)
	b.managers.Store(managers)
	defer b.managers.CompareAndSwap(managers, nil)
	managers.Run(ctx)
	return ctx.Err()
}
