// Package router is the built-in reverse proxy. It listens on a node's HTTP and HTTPS ports and forwards each
// request to a task of the service whose route matches. The proxy runs in a separate process that keeps
// running when the daemon that started it exits. Router is the daemon's side, and Serve runs the proxy
// process.
package router

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/access/appsession"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/lib/reconcile"
	"github.com/shoal-cluster/shoal/lb"
	"github.com/shoal-cluster/shoal/lb/route"
)

// Config holds the settings and dependencies of a Router.
type Config struct {
	Dir string // directory for access logs and for the sockets between the daemon and the proxy process
	// the daemon's API socket, which the proxy process uses to detect a running daemon that does not manage the proxy
	API     string
	Command []string // the command that starts the proxy process, which calls Serve; Dir is appended as the last argument
	// Certificates provides the TLS certificates for the cluster's routes.
	Certificates Certificates
	Ask          func(service string) // requests a task for a service that is scaled to zero
	// Console handles browser requests for the web console's domain. The X-Real-Ip header contains the
	// browser's IP address.
	Console http.Handler
	// AppSession asks a manager for the session of a route with a login.
	AppSession func(context.Context, appsession.Request) (appsession.Answer, error)
	Log        *zap.Logger

	// Plain and Secure are the listen addresses for HTTP and HTTPS. The defaults are ":80" and ":443".
	Plain, Secure string
}

// Certificates provides the TLS certificates for the cluster's routes.
type Certificates interface {
	// Certificate returns the certificate for the server name that a TLS client requests. protocol is
	// "acme-tls/1" if a certificate authority is validating a TLS-ALPN challenge, and "" otherwise. The proxy
	// may cache the certificate for the duration again before it must request the certificate again.
	Certificate(ctx context.Context, name, protocol string) (cert *tls.Certificate, again time.Duration, err error)
	// Challenge returns the ACME HTTP-01 response that the certificate authority expects at
	// /.well-known/acme-challenge/TOKEN on a host. It returns "" if the token is unknown.
	Challenge(ctx context.Context, host, token string) (string, error)
}

// updateTime is the timeout for the proxy process to apply a configuration change.
const updateTime = 20 * time.Second

// Router implements lb.Plane for the HTTP services in a routing mesh table. The proxy process runs only while
// such services exist.
type Router struct {
	cfg    Config
	awaken notify.Chan // notifies Run that there is a proxy process to monitor

	mu   sync.Mutex // serializes configuration changes
	dir  directory  // the open socket directory; opened on first use
	want wanted
	told *wanted // the configuration that the proxy process has received; nil if unknown
	// control is the client for the proxy process's control socket. It is nil if no process is known.
	control *peer
	// build identifies the daemon's executable, so that the daemon only talks to proxy processes of its own
	// build; see buildOf.
	build   string
	trouble error // the reason why no proxy process is running

	certificates        api.TLSCertificates // nil until the daemon knows them
	hasSentCertificates bool
	awaitsCertificates  bool // see AwaitCertificates
}

// wanted is the desired configuration of the proxy process.
type wanted struct {
	services []lb.HTTPService
	ports    [2]port
	proxies  []netip.Prefix
	subnets  []netip.Prefix
	console  string // the domain of the web console

	appLogins    api.AppLogins
	outOfService bool
}

// nothing reports whether there is nothing to serve, so that no proxy process is needed.
func (w *wanted) nothing() bool { return len(w.services) == 0 && w.console == "" }

// New returns a Router. It does not start the proxy process.
func New(c Config) *Router {
	c.Plain, c.Secure = cmp.Or(c.Plain, ":80"), cmp.Or(c.Secure, ":443")
	return &Router{cfg: c, awaken: notify.NewChan()}
}

// Apply implements lb.Plane.
func (r *Router) Apply(ctx context.Context, c lb.Change) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	services := c.Table.HTTP
	if !slices.ContainsFunc(services, func(s lb.HTTPService) bool { return route.Routed(s.Labels) }) {
		services = nil // The services only define middlewares and no routes, so the proxy does not need to listen.
	}
	r.want = wanted{
		services,
		[2]port{portFor(r.cfg.Plain, c.Table), portFor(r.cfg.Secure, c.Table)},
		c.Table.Proxies,
		slices.Concat(c.Table.Subnets, c.Table.IPv6Subnets),
		c.Table.Console,
		c.Table.AppLogins,
		c.Table.OutOfService,
	}
	return r.sync(ctx)
}

// portFor returns the listen setting for one proxy port. If a service on any node publishes port 80 or 443,
// the port is marked as taken and the built-in proxy does not listen. The user's own reverse proxy, such as
// Traefik, then serves the requests.
func portFor(addr string, t lb.Table) port {
	p := port{Addr: addr}
	if len(t.WebPorts) > 0 {
		p.Taken = api.OwnRouter(t.WebPorts[0].Service, t.WebPorts[0].Port)
		if t.WebPorts[0].Service == "" {
			p.Taken = fmt.Sprintf("a container on this node publishes port %d itself, so the built-in reverse proxy does not "+
				"serve routes here: remove the container to switch to the built-in proxy", t.WebPorts[0].Port)
		}
	}
	return p
}

// Clear implements lb.Plane. It stops the proxy process.
func (r *Router) Clear(ctx context.Context) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.want = wanted{}
	return r.sync(ctx)
}

// Differs implements lb.Plane. It lists the ports that the proxy cannot listen on, with the reasons.
func (r *Router) Differs() (string, error) {
	r.mu.Lock()
	control, trouble, idle := r.control, r.trouble, r.want.nothing()
	r.mu.Unlock()
	switch {
	case trouble != nil:
		return trouble.Error(), nil
	case idle || control == nil:
		return "", nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), updateTime)
	defer cancel()
	var problems []string
	if err := control.call(ctx, "problems", nil, &problems); err != nil {
		return "the reverse proxy process does not respond and is being restarted", nil
	}
	return strings.Join(problems, "; "), nil
}

// LeftTo returns a message that names the service that handles HTTP requests instead of the built-in proxy.
// It returns "" if there is no such service, or if any service has routes for the built-in proxy.
func (r *Router) LeftTo() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.want.nothing() {
		return ""
	}
	return r.want.ports[0].Taken
}

// holdsTime is the timeout for asking the proxy process which ports it listens on.
const holdsTime = 2 * time.Second

// Holds reports whether the proxy process listens on a port.
func (r *Router) Holds(protocol string, number uint16) bool {
	r.mu.Lock()
	control := r.control
	r.mu.Unlock()
	if control == nil || protocol != "tcp" {
		return false
	}
	ctx, cancel := context.WithTimeout(context.Background(), holdsTime)
	defer cancel()
	var open []int
	return control.call(ctx, "open", nil, &open) == nil && slices.Contains(open, int(number))
}

// Stats returns the request counters of all reverse proxy routes on this node.
func (r *Router) Stats(ctx context.Context) ([]RouteStats, error) {
	r.mu.Lock()
	control := r.control
	r.mu.Unlock()
	if control == nil {
		return nil, nil
	}
	var out []RouteStats
	if err := control.call(ctx, "stats", nil, &out); err != nil {
		return nil, fmt.Errorf("read the request counters of the reverse proxy: %w", err)
	}
	return out, nil
}

// Run keeps the proxy process running and serves its certificate requests until ctx is canceled. The proxy
// process keeps running after Run returns.
//
// Run does nothing until the node gets its first service with routes, because a node without routes must not
// require a data directory that supports Unix sockets. On later daemon starts, Run listens immediately.
// Otherwise the existing proxy process would conclude that this daemon does not manage it.
func (r *Router) Run(ctx context.Context) error {
	if _, err := os.Stat(r.cfg.Dir); errors.Is(err, fs.ErrNotExist) {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-r.awaken:
		}
	}
	r.mu.Lock()
	err := r.open()
	r.mu.Unlock()
	if err != nil {
		return err
	}
	l, err := r.dir.listen(daemonSocket)
	if err != nil {
		return err
	}
	browsers, err := r.dir.listen(consoleSocket)
	if err != nil {
		return errors.Join(err, l.Close())
	}
	questions, console := &http.Server{Handler: r.proxyRequestHandler(), ErrorLog: silent()}, r.console()
	var work sync.WaitGroup
	defer work.Wait()
	defer questions.Close()
	defer console.Close()
	work.Go(func() { _ = questions.Serve(l) })
	work.Go(func() { _ = console.Serve(browsers) })
	r.watch(ctx)
	return ctx.Err()
}

// maxPause is the maximum backoff between restarts of a proxy process that keeps exiting. The first restart
// is immediate.
const maxPause = 30 * time.Second

// restartDelay returns the delay after a number of restarts in a row: 0, 0.3 s, 0.9 s, 2.1 s, and so on up to maxPause.
func restartDelay(restarts int) time.Duration {
	const step = maxPause / 100
	return reconcile.Delay(step, maxPause+step, restarts) - step
}

// watch logs the problems that the proxy process reports and restarts the process when it exits.
func (r *Router) watch(ctx context.Context) {
	var (
		known    string
		restarts int // restarts counts the consecutive restarts of the proxy process.
		started  time.Time
	)
	for ctx.Err() == nil {
		r.mu.Lock()
		control, idle := r.control, r.want.nothing()
		r.mu.Unlock()
		if idle {
			known = ""
			select {
			case <-ctx.Done():
			case <-r.awaken:
			}
			continue
		}
		var (
			problems []string
			err      = errors.New("the reverse proxy process has not started")
		)
		if control != nil {
			err = control.call(ctx, "wait?"+url.Values{"known": {known}}.Encode(), nil, &problems)
		}
		if err == nil {
			if known = strings.Join(problems, "; "); known != "" {
				r.cfg.Log.Error("the reverse proxy cannot serve all routes; retrying", zap.String("reason", known))
			}
			continue
		}
		if time.Since(started) > 2*maxPause {
			restarts = 0
		}
		if !notify.Sleep(ctx, restartDelay(restarts)) {
			return
		}
		restarts++
		started = time.Now()
		r.restart(ctx, control, err)
	}
}

// restart starts a new proxy process, unless the process that exited has already been replaced.
func (r *Router) restart(ctx context.Context, ended *peer, reason error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.control != ended || r.want.nothing() {
		return
	}
	r.cfg.Log.Warn("the reverse proxy process is not running; starting it", zap.Error(reason))
	r.forget()
	if err := r.sync(ctx); err != nil {
		r.cfg.Log.Error("the reverse proxy cannot serve routes; retrying", zap.Error(err))
	}
}
