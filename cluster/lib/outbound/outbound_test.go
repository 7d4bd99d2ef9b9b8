package outbound

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"sync/atomic"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestCheckDialed(t *testing.T) {
	limit := &api.OutboundLimit{Ports: []uint16{5000}}
	for address, allowed := range map[string]bool{
		"192.0.2.1:443": true, "10.0.0.1:22": true, "[2001:db8::1]:443": true,
		"127.8.0.1:80": false, "[::1]:80": false, "[::ffff:127.0.0.1]:80": false, "0.0.0.0:80": false, "[::%lo]:80": false,
		"169.254.1.1:80": false, "[fe80::1%eth0]:80": false, ":80": false,
		"127.0.0.1:5000": true, "[::1]:5000": true, "127.0.0.53:5000": false, "169.254.1.1:5000": false,
	} {
		if err := checkDialed(limit, address); (err == nil) != allowed {
			t.Errorf("%s: %v", address, err)
		}
	}
}

// countingServer returns a server, its port, and the number of connections that it has accepted.
func countingServer(t *testing.T, h http.Handler) (*httptest.Server, uint16, *atomic.Int32) {
	var connections atomic.Int32
	s := httptest.NewUnstartedServer(h)
	s.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		if state == http.StateNew {
			connections.Add(1)
		}
	}
	s.Start()
	t.Cleanup(s.Close)
	return s, netip.MustParseAddrPort(s.Listener.Addr().String()).Port(), &connections
}

func get(limit *api.OutboundLimit, base *http.Transport, address string) error {
	transport := NewTransport(limit, base)
	defer transport.CloseIdleConnections()
	answer, err := (&http.Client{Transport: transport}).Get(address)
	if err != nil {
		return err
	}
	return answer.Body.Close()
}

func TestTransportChecksRedirects(t *testing.T) {
	private, _, connections := countingServer(t, http.NotFoundHandler())
	published, port, _ := countingServer(t, http.RedirectHandler(private.URL, http.StatusFound))
	err := get(&api.OutboundLimit{Ports: []uint16{port}}, &http.Transport{}, published.URL)
	if !errors.Is(err, ErrRefused) || connections.Load() != 0 {
		t.Errorf("with a limit: %v, %d connections", err, connections.Load())
	}
	if err := get(nil, &http.Transport{}, published.URL); err != nil || connections.Load() != 1 {
		t.Errorf("without a limit: %v, %d connections", err, connections.Load())
	}
}

func TestTransportUsesProxyOnLoopback(t *testing.T) {
	proxy, _, connections := countingServer(t, http.NotFoundHandler())
	base := &http.Transport{Proxy: func(*http.Request) (*url.URL, error) { return url.Parse(proxy.URL) }}
	if err := get(&api.OutboundLimit{}, base, proxy.URL); !errors.Is(err, ErrRefused) || connections.Load() != 0 {
		t.Errorf("a loopback address through the proxy: %v, %d connections", err, connections.Load())
	}
	if err := get(&api.OutboundLimit{}, base, "http://registry.invalid/"); err != nil || connections.Load() != 1 {
		t.Errorf("a name through the proxy: %v, %d connections", err, connections.Load())
	}
}

func TestCheckRegistry(t *testing.T) {
	lookup := func(_ context.Context, _, host string) ([]netip.Addr, error) {
		switch host {
		case "public.example":
			return []netip.Addr{netip.MustParseAddr("192.0.2.1")}, nil
		case "mixed.example":
			return []netip.Addr{netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("::ffff:127.0.0.1")}, nil
		}
		return nil, errors.New("no such host")
	}
	limit := &api.OutboundLimit{Ports: []uint16{5000}, Registries: []string{"localhost:6000"}}
	for registry, allowed := range map[string]bool{
		"docker.io": true, "public.example": true, "behind-proxy.example": true, "10.0.0.1:81": true,
		"127.0.0.1:5000": true, "localhost:5000": true, "mixed.example:5000": true, "localhost:6000": true,
		"127.0.0.1:6000": false, "localhost": false, "a.LOCALHOST:81": false, "[::1]:81": false, "mixed.example": false,
		"169.254.1.1:5000": false, "127.1:81": false, "0x7f000001:5000": false, "127.0.0.1:70536": false,
	} {
		if err := checkRegistry(t.Context(), limit, registry, lookup); (err == nil) != allowed {
			t.Errorf("%s: %v", registry, err)
		}
		if err := checkRegistry(t.Context(), nil, registry, lookup); err != nil {
			t.Errorf("%s without a limit: %v", registry, err)
		}
	}
}

func TestSafeReason(t *testing.T) {
	for text, want := range map[string]string{
		`error parsing HTTP 400 response body: invalid character 'p': "private"`: "unexpected error",
		"unauthorized: private":                               "unauthorized",
		"dial tcp 192.0.2.1:443: connect: connection refused": "connection refused",
	} {
		if got := SafeReason(text); got != want {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}
