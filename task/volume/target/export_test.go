package target

import (
	"context"
	"net/http"
	"testing"
	"time"
)

// OpenWithStall is Open with another timeout for stalls, and almost no backoff.
func OpenWithStall(ctx context.Context, c Config, stall time.Duration) (*Target, error) {
	return open(ctx, c, stallDialer(stall), retryPolicy{firstBackoff: time.Millisecond})
}

// ProxyOf returns the host of the proxy that requests to an S3 target would use. It sends none.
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
