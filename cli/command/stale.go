package command

import (
	"fmt"
	"net/http"
	"sync"

	dockerclient "github.com/docker/docker/client"

	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/lib/bulk"
	"github.com/shoal-cluster/shoal/cluster/lib/parse"
)

// AllowStale lets a manager without a quorum answer this command from its own state, unless the user has turned
// that off. The first such response prints a warning. Call AllowStale before the first request.
func (c *CLI) AllowStale() (err error) {
	value := Env("SHOAL_ALLOW_STALE", "true")
	if c.allowsStale, err = parse.Bool(value); err != nil {
		return fmt.Errorf("SHOAL_ALLOW_STALE=%s: must be true or false", value)
	}
	return nil
}

// keptConnections is the number of idle connections that a command keeps for the requests that it sends together. A new
// connection costs two round trips.
const keptConnections = 8

// newDockerClient returns the client through whose transport all requests of a command go.
func (c *CLI) newDockerClient(opts []dockerclient.Opt) (*dockerclient.Client, error) {
	// Docker's client must see the bare transport while it is set up, so the transport is wrapped afterwards.
	var shared *http.Client
	var bare http.RoundTripper
	share := func(conn *dockerclient.Client) error {
		shared = conn.HTTPClient()
		bare = shared.Transport
		if pool, ok := bare.(*http.Transport); ok {
			pool.MaxIdleConns, pool.MaxIdleConnsPerHost = keptConnections, keptConnections
		}
		bulk.WidenConnections(bare)
		return dockerclient.WithHTTPClient(shared)(conn)
	}
	conn, err := dockerclient.NewClientWithOpts(append(opts, share)...)
	if err != nil {
		return nil, err
	}
	// This drops the client's wrapper for tracing, which is not used, and which would split the body of a stream into small chunks.
	shared.Transport = &versionCheck{next: bare, cluster: c.Cluster()}
	if c.bypassesDaemon {
		shared.Transport = beforeChange{next: shared.Transport, call: func() { c.announceLogin(c.Login()) }}
	}
	if c.allowsStale {
		shared.Transport = client.AllowStale(shared.Transport, sync.OnceFunc(c.warnOfStaleState))
	}
	return conn, nil
}

func (c *CLI) warnOfStaleState() {
	c.Warnf("this manager has no quorum, so it uses its own state, which may be old: 'shoal doctor' shows which managers are missing")
}
