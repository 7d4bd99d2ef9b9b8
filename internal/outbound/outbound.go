// Package outbound guards the connections that a node opens because a limited caller named an address. It refuses
// loopback and link-local addresses, at which a node has its private services and its cloud's metadata.
package outbound

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"syscall"
	"time"

	"shoal/internal/api"
)

// ErrRefused is wrapped by the error for every address that a limit does not allow.
var ErrRefused = errors.New("a loopback or link-local address requires the " + api.PrivilegeHostNetwork +
	" privilege: use another address, or ask an administrator for --allow " + api.PrivilegeHostNetwork)

const connectTimeout = 30 * time.Second

// check returns an error if a limit does not allow an address.
func check(limit *api.OutboundLimit, to netip.AddrPort) error {
	if limit == nil || !api.OnlyFromNode(to.Addr()) {
		return nil
	}
	// The routing mesh leaves the other loopback addresses to the node's own programs.
	addr := to.Addr().Unmap()
	isLocalhost := addr == netip.AddrFrom4([4]byte{127, 0, 0, 1}) || addr == netip.IPv6Loopback()
	if isLocalhost && slices.Contains(limit.Ports, to.Port()) {
		return nil
	}
	return ErrRefused
}

func checkDialed(limit *api.OutboundLimit, address string) error {
	to, err := netip.ParseAddrPort(address)
	if err != nil {
		return ErrRefused // an empty host means this machine
	}
	return check(limit, to)
}

// Dialer returns a dialer that enforces a limit. It checks the IP address of each connection, because a domain name
// or a redirect can lead anywhere.
func Dialer(limit *api.OutboundLimit) *net.Dialer {
	d := &net.Dialer{Timeout: connectTimeout}
	if limit != nil {
		d.Control = func(_, address string, _ syscall.RawConn) error { return checkDialed(limit, address) }
	}
	return d
}

// Transport is an HTTP transport that enforces a limit.
type Transport struct {
	limit           *api.OutboundLimit
	direct, proxied *http.Transport
}

// NewTransport returns a transport with the settings of base, but with connections of its own: one that was opened
// for an administrator must not be reused for a limited caller.
func NewTransport(limit *api.OutboundLimit, base *http.Transport) *Transport {
	t := &Transport{limit: limit, direct: base.Clone(), proxied: base.Clone()}
	t.direct.Proxy = nil
	t.direct.DialContext = Dialer(limit).DialContext
	return t
}

// RoundTrip implements http.RoundTripper.
func (t *Transport) RoundTrip(r *http.Request) (*http.Response, error) {
	if t.proxied.Proxy == nil {
		return t.direct.RoundTrip(r)
	}
	if proxy, err := t.proxied.Proxy(r); proxy == nil && err == nil {
		return t.direct.RoundTrip(r)
	}
	// The daemon's own proxy may have any address, and resolves names itself.
	if err := checkLiteral(t.limit, r.URL.Hostname(), 0); err != nil {
		if r.Body != nil {
			_ = r.Body.Close()
		}
		return nil, fmt.Errorf("%s: %w", r.URL.Host, err)
	}
	return t.proxied.RoundTrip(r)
}

// CloseIdleConnections closes the connections that no request uses.
func (t *Transport) CloseIdleConnections() {
	t.direct.CloseIdleConnections()
	t.proxied.CloseIdleConnections()
}

type limitKey struct{}

// WithLimit returns a context in which requests to registries are subject to a limit.
func WithLimit(ctx context.Context, limit *api.OutboundLimit) context.Context {
	return context.WithValue(ctx, limitKey{}, limit)
}

// RegistryLimit returns the limit of a context for the requests about one registry's images.
func RegistryLimit(ctx context.Context, host string) *api.OutboundLimit {
	limit, _ := ctx.Value(limitKey{}).(*api.OutboundLimit)
	return forRegistry(limit, host)
}

func forRegistry(limit *api.OutboundLimit, host string) *api.OutboundLimit {
	if limit == nil || slices.Contains(limit.Registries, api.RegistryHost(host)) {
		return nil
	}
	return limit
}
