package client

import (
	"net/http"

	"github.com/shoal-cluster/shoal/cluster/endpoint"
)

// AllowStale returns a transport whose requests a manager without a quorum may answer from its own copy of the
// cluster state, which may be old. It calls onStale for each such response, possibly concurrently. Use it to show
// state to people, and never for a program that decides or waits on what it reads.
func AllowStale(transport http.RoundTripper, onStale func()) http.RoundTripper {
	return staleTransport{transport, onStale}
}

type staleTransport struct {
	next    http.RoundTripper
	onStale func()
}

func (t staleTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header.Set(endpoint.AllowStaleHeader, "true")
	response, err := t.next.RoundTrip(r)
	if err == nil && response.Header.Get(endpoint.StaleHeader) != "" {
		t.onStale()
	}
	return response, err
}
