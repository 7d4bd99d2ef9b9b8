package target

import (
	"context"
	"net/http"
	"testing"
	"time"
)

// OpenWithStall is like Open, but with a custom timeout for stalled transfers and almost no retry backoff.
func OpenWithStall(ctx context.Context, c Config, stall time.Duration) (*Target, error) {
	return open(ctx, c, stallDialer(stall), retryPolicy{firstBackoff: time.Millisecond})
}

// ProxyOf returns the host of the HTTP proxy that requests to an S3 backup target would use. It does not send
// any request.
func ProxyOf(t *testing.T, c Config) string {
	t.Helper()
	b, err := c.backend(stallTimeout)
	if err != nil {
		t.Fatal(err)
	}
	proxyFor := b.(*s3).transport.Proxy
	if proxyFor == nil {
		return ""
	}
	proxy, err := proxyFor(&http.Request{URL: &b.(*s3).bucket})
	if err != nil {
		t.Fatal(err)
	}
	return proxy.Host
}
