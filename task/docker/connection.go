package docker

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/system"
	"github.com/docker/docker/api/types/versions"
	"github.com/docker/docker/client"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/bulk"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/task/breaker"
)

// dialTimeout bounds how long an engine may take to answer the first request.
const dialTimeout = 10 * time.Second

// Connection is the connection to the engine, with what is known about the engine itself.
type Connection struct {
	// Breaker makes requests fail while the engine hangs. Other clients of the engine share it.
	Breaker *breaker.Breaker
	// Exits is notified when a container exits, and when the stream of the engine's events ends.
	Exits notify.Chan
	host  string

	mu     sync.Mutex
	client *client.Client // nil until the first connection to the engine
	api    string         // the engine's own API version, which may be newer than the client's
	// origins is an engine client that uses the API version identityAPI. It is nil if the engine does not
	// support that version.
	origins *client.Client

	// addressPools holds the engine's address pools, as last reported by the engine.
	addressPools atomic.Pointer[[]api.Range]
	// lastInfo is the engine's system info. It is nil until it has been read on the current connection.
	lastInfo atomic.Pointer[system.Info]
	// lastDataDir is the data directory that the engine last reported, on any connection.
	lastDataDir atomic.Pointer[string]
	// hostDefaults has the engine's default log settings and ulimits. It is nil until they have been read on the current connection.
	hostDefaults atomic.Pointer[container.HostConfig]

	watchEnded atomic.Pointer[chan struct{}]
	watches    atomic.Uint64 // how many streams of events Watch has opened
	// watchedSince is when the last stream of events was opened.
	watchedSince atomic.Pointer[time.Time]
}

// engine returns the connection to the engine.
func (cn *Connection) engine(ctx context.Context) (*client.Client, error) {
	cn.mu.Lock()
	c := cn.client
	cn.mu.Unlock()
	if c != nil {
		return c, nil
	}
	return cn.connect(ctx)
}

// connect connects to the engine and negotiates the API version. The negotiation is repeated after every
// outage, because the engine may have been replaced with another version.
func (cn *Connection) connect(ctx context.Context) (*client.Client, error) {
	c, err := cn.newClient("")
	if err != nil {
		return nil, fmt.Errorf("engine address %q: %w", cn.host, err)
	}
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	ping, err := c.Ping(ctx)
	if err != nil {
		_ = c.Close()
		return nil, &engineError{kind: errdefs.ErrUnavailable, text: causeOf(err)}
	}
	c.NegotiateAPIVersionPing(ping)
	origins, err := cn.originClient(ping.APIVersion)
	if err != nil {
		_ = c.Close()
		return nil, err
	}

	cn.mu.Lock()
	defer cn.mu.Unlock()
	if cn.origins != nil {
		_ = cn.origins.Close() // closes only idle connections; requests in progress continue
	}
	cn.api, cn.origins = ping.APIVersion, origins
	cn.lastInfo.Store(nil)
	cn.hostDefaults.Store(nil)
	if cn.client != nil && cn.client.ClientVersion() == c.ClientVersion() {
		_ = c.Close()
		return cn.client, nil
	}
	if cn.client != nil {
		_ = cn.client.Close() // closes only idle connections; requests in progress continue
	}
	cn.client = c
	return c, nil
}

// checkRunning pings the engine on a new connection. An engine that is stopping accepts no connections, but version 20.10
// still answers on those that are open.
func (cn *Connection) checkRunning(ctx context.Context) error {
	c, err := cn.newClient("")
	if err != nil {
		return fmt.Errorf("engine address %q: %w", cn.host, err)
	}
	defer func() { _ = c.Close() }()
	if _, err := c.Ping(ctx); err != nil {
		return &engineError{kind: errdefs.ErrUnavailable, text: causeOf(err)}
	}
	return nil
}

// newClient returns a client whose requests pass the breaker. An empty API version can be negotiated later.
func (cn *Connection) newClient(version string) (*client.Client, error) {
	// The transport is wrapped last, because the client takes its TLS settings and its dialer from the original.
	var used *http.Client
	var original http.RoundTripper
	share := func(c *client.Client) error {
		used = c.HTTPClient()
		original = used.Transport
		bulk.WidenConnections(original)
		return client.WithHTTPClient(used)(c)
	}
	c, err := client.NewClientWithOpts(client.WithTLSClientConfigFromEnv(), client.WithHost(cn.host), client.WithVersion(version), share)
	if err != nil {
		return nil, err
	}
	// This drops the client's wrapper for tracing, which is not used, and which would split the body of a copy into small chunks.
	used.Transport = cn.Breaker.Wrap(original)
	return c, nil
}

// supportsAPIVersion reports whether the engine supports an API version.
func (cn *Connection) supportsAPIVersion(version string) bool {
	cn.mu.Lock()
	defer cn.mu.Unlock()
	return !versions.LessThan(cn.api, version)
}

func (cn *Connection) do(ctx context.Context, f func(*client.Client) error) error {
	c, err := cn.engine(ctx)
	if err != nil {
		return err
	}
	return translateError(f(c))
}

// find returns all containers with the given labels.
func (cn *Connection) find(ctx context.Context, labels ...string) ([]container.Summary, error) {
	c, err := cn.engine(ctx)
	if err != nil {
		return nil, err
	}
	f := filters.NewArgs()
	for _, l := range labels {
		f.Add("label", l)
	}
	cs, err := c.ContainerList(ctx, container.ListOptions{All: true, Filters: f})
	return cs, translateError(err)
}

func (cn *Connection) close() error {
	cn.Breaker.Close()
	cn.mu.Lock()
	defer cn.mu.Unlock()
	if cn.origins != nil {
		_ = cn.origins.Close()
		cn.origins = nil
	}
	if cn.client == nil {
		return nil
	}
	c := cn.client
	cn.client = nil
	return c.Close()
}
