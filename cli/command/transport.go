package command

import (
	"context"
	"errors"
	"net"
	"net/http"
	"strings"

	dockerclient "github.com/docker/docker/client"

	"github.com/shoal-cluster/shoal/cluster/client"
)

// transport sends arbitrary HTTP requests to the daemon over any type of connection, with the credentials of
// the command's user.
type transport struct {
	cli          *CLI
	to           http.RoundTripper
	scheme, host string
}

// Cluster returns the client for shoal's own API. It connects at the first request, and reports problems with the
// daemon's address or the credentials as the error of that request.
func (c *CLI) Cluster() *client.Client { return client.New("http://shoal", lazyTransport{c}) }

// lazyTransport sets up the connection to the daemon when it is first needed.
type lazyTransport struct{ cli *CLI }

// RoundTrip implements http.RoundTripper.
func (t lazyTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	to, err := t.cli.newTransport()
	if err != nil {
		return nil, err
	}
	response, err := to.RoundTrip(r)
	if err == nil || r.Context().Err() != nil {
		return response, err
	}
	// Ping the daemon with Docker's client. If the daemon is unreachable, that client returns an error that
	// CLI.Explain can turn into a helpful message.
	_, pingErr := t.cli.Client.Ping(r.Context())
	if dockerclient.IsErrConnectionFailed(pingErr) {
		return nil, pingErr
	}
	if failed, ok := errors.AsType[*net.OpError](err); ok && failed.Op == "dial" && r.Body == nil {
		// Send the request again, because the daemon has only just started and did not receive the first attempt.
		return to.RoundTrip(r)
	}
	return nil, err
}

// Transport returns an http.RoundTripper that sends requests to the daemon. Request URLs need only a path.
// The transport remains usable for as long as the login can be renewed.
func (c *CLI) Transport(ctx context.Context) (http.RoundTripper, error) {
	conn, err := c.API()
	if err != nil {
		return nil, err
	}
	if _, err := conn.Ping(ctx); err != nil {
		return nil, err // Ping returns connection errors in a form that CLI.Explain can turn into a helpful message.
	}
	return c.newTransport()
}

func (c *CLI) newTransport() (http.RoundTripper, error) {
	conn, err := c.API()
	if err != nil {
		return nil, err
	}
	// The host name is a placeholder, which is not used for a Unix socket.
	t := &transport{cli: c, to: conn.HTTPClient().Transport, scheme: "http", host: "shoal"}
	if host, ok := strings.CutPrefix(conn.DaemonHost(), "tcp://"); ok {
		t.scheme, t.host = "https", host
	}
	return t, nil
}

// RoundTrip implements http.RoundTripper.
func (t *transport) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.URL.Scheme, r.URL.Host, r.Host = t.scheme, t.host, t.host
	if r.UserAgent() == "" { // "shoal ui" passes on the header of the browser.
		r.Header.Set("User-Agent", t.cli.userAgent())
	}
	for name, value := range t.cli.headers {
		r.Header.Set(name, value)
	}
	if l, err := t.cli.login(); err == nil && l != nil && l.Provider != nil {
		t.cli.renewing.Lock()
		err := l.Renew(r.Context())
		token := l.Token
		t.cli.renewing.Unlock()
		if err != nil {
			return nil, err
		}
		r.Header.Set("Authorization", "Bearer "+token.Reveal())
	}
	return t.to.RoundTrip(r)
}
