package client

import (
	"net/http"
	"net/url"
)

// RoundTrip sends a request to the client's daemon, whatever host the request's URL names. It lets Docker's client share
// the address and the credentials of this client.
func (c *Client) RoundTrip(r *http.Request) (*http.Response, error) {
	target, err := url.Parse(c.base + r.URL.RequestURI())
	if err != nil {
		return nil, err
	}
	r = r.Clone(r.Context())
	r.URL, r.Host = target, target.Host
	if c.transport == nil {
		return http.DefaultTransport.RoundTrip(r)
	}
	return c.transport.RoundTrip(r)
}
