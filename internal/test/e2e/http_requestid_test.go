package e2e

import (
	"crypto/x509"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// tracedRequests finds a slow request to the second node, by its duration and by the ID that its client got.
func tracedRequests(t *testing.T, bed *testbed.Bed, roots *x509.CertPool) {
	response, err := browser(t, bed.Client(), bed.Host(1), roots, false).Get("https://shop.test/slow?ms=300")
	if err != nil {
		t.Fatal(err)
	}
	_ = response.Body.Close()
	id, h := response.Header.Get("X-Request-Id"), bed.Host(0)
	slow := func() testbed.Result {
		return h.Shoal("logs", "--access", "--status", "2xx", "--path", "/slow", "--min-duration", "300ms", "shop")
	}
	shown(t, slow, "| 200 ", "GET shop.test/slow?ms=300 id="+id+" client=")
	found := h.Shoal("logs", "--grep", id)
	if found.Stdout != slow().Stdout || len(lines(found.Stdout)) != 1 || !strings.HasPrefix(found.Stdout, "shop.") || found.Stderr != "" {
		t.Errorf("the search for %s found %q and %q", id, found.Stdout, found.Stderr)
	}
}
