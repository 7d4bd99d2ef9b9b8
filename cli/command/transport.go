package command

import (
	"context"
	"net/http"
	"strings"
	"sync"
)

// transport sends any request to the daemon, however it is reached, with the rights of the command's user.
type transport struct {
	cli          *CLI
	to           http.RoundTripper
	scheme, host string
	mu           sync.Mutex // held while a login is renewed
}

// Transport returns what sends requests to the daemon. Their URLs need only a path. It may be used for as long as a
// login can be renewed.
func (c *CLI) Transport(ctx context.Context) (http.RoundTripper, error) {
	conn, err := c.API()
	if err != nil {
		return nil, err
	}
	if _, err := conn.Ping(ctx); err != nil {
		return nil, err // a connection error that Explain recognizes
	}
	t := &transport{cli: c, to: conn.HTTPClient().Transport, scheme: "http", host: "shoal"} // the name has no meaning on a socket
	if host, ok := strings.CutPrefix(conn.DaemonHost(), "tcp://"); ok {
		t.scheme, t.host = "https", host
	}
	return t, nil
}

// RoundTrip implements http.RoundTripper.
func (t *transport) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.URL.Scheme, r.URL.Host, r.Host = t.scheme, t.host, t.host
	for name, value := range t.cli.headers {
		r.Header.Set(name, value)
	}
	if l, err := t.cli.login(); err == nil && l != nil && l.Provider != nil {
		t.mu.Lock()
		err := l.Renew(r.Context())
		token := l.Token
		t.mu.Unlock()
		if err != nil {
			return nil, err
		}
		r.Header.Set("Authorization", "Bearer "+token.Reveal())
	}
	return t.to.RoundTrip(r)
}
