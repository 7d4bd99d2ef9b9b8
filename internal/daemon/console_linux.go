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

	"shoal/cli/console"
	"shoal/cluster/rpc"
	"shoal/internal/access"
	"shoal/internal/api"
	"shoal/internal/build"
	"shoal/internal/httpapi"
)

// pathConsole is where managers answer browsers that have asked other nodes. These say nothing of who
// asks, and so cannot give anybody rights: see httpapi.Visitors.
const pathConsole = "/shoal/console"

// browsers answers what the node's router gets for the console's address: on a manager itself, elsewhere
// by asking one. The router outlives memberships.
type browsers struct {
	own       http.Handler // set before the first request
	isManager func() bool
	managers  atomic.Pointer[rpc.AnyManager] // nil without a cluster
}

// serve has the node's own API answer while it is a manager.
func (b *browsers) serve(api http.Handler, n *node, info build.Info, log *zap.Logger) error {
	b.isManager = func() bool { return n.Replica() != nil }
	site, err := console.NewSite(console.SiteConfig{
		API: httpapi.Visitors(api), Build: info, Log: log,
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
	b.own = withHooks(site, httpapi.Visitors(api))
	return err
}

// withHooks has the API answer the calls of hooks at the console's address.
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
func (b *browsers) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if b.isManager() {
		b.own.ServeHTTP(w, r)
		return
	}
	managers := b.managers.Load()
	if managers == nil {
		unreachable(w, r, nil)
		return
	}
	// The body is streamed, so the manager applies its own size limits, and answers as it would to a direct request.
	(&httputil.ReverseProxy{
		Transport: managers, FlushInterval: -1, ErrorLog: log.New(io.Discard, "", 0), ErrorHandler: unreachable,
		Rewrite: func(p *httputil.ProxyRequest) {
			p.Out.URL.Scheme, p.Out.URL.Host = "https", "manager"
			p.Out.URL.Path, p.Out.URL.RawPath = pathConsole+p.In.URL.Path, ""
			p.Out.Host = p.In.Host
		},
	}).ServeHTTP(w, r)
}

func unreachable(w http.ResponseWriter, r *http.Request, _ error) {
	w.Header().Set("Cache-Control", "no-store")
	if r.Method == http.MethodGet {
		w.Header().Set("Refresh", "3")
	}
	http.Error(w, "503: this node reaches no manager. The page loads again by itself.", http.StatusServiceUnavailable)
}

// join has managers answer until ctx ends.
func (b *browsers) join(ctx context.Context, c *rpc.Client) error {
	managers := rpc.NewAnyManager(c, func(r *http.Response) bool {
		return r.Header.Get("Content-Security-Policy") != "" || r.StatusCode == http.StatusSwitchingProtocols
	}) // as all answers of the console have
	b.managers.Store(managers)
	defer b.managers.CompareAndSwap(managers, nil)
	managers.Run(ctx)
	return ctx.Err()
}
