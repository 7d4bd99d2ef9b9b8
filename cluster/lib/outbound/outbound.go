// Package outbound restricts the connections that a node opens to an address that a restricted caller has
// specified. It rejects loopback and link-local addresses, because a node's private services and its cloud
// provider's metadata service are reachable there.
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

	"github.com/shoal-cluster/shoal/cluster/api"
)

// ErrRefused is wrapped by every error for an address that an outbound connection limit does not allow.
var ErrRefused = errors.New("a loopback or link-local address requires the " + api.PrivilegeHostNetwork +
	" privilege: use another address, or ask an administrator for --allow " + api.PrivilegeHostNetwork)

const connectTimeout = 30 * time.Second

// check returns an error if the outbound connection limit does not allow an address.
func check(limit *api.OutboundLimit, to netip.AddrPort) error {
	if limit == nil || !api.OnlyFromNode(to.Addr()) {
		return nil
	}
	// Published ports are allowed only on 127.0.0.1 and ::1, because the routing mesh leaves the other
	// loopback addresses to the node's own programs.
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
		return ErrRefused // Reject an address that cannot be parsed, because an empty host means the local machine.
	}
	return check(limit, to)
}

// Dialer returns a dialer that enforces an outbound connection limit. It checks the IP address of each
// connection, because a domain name or a redirect can point to any address.
func Dialer(limit *api.OutboundLimit) *net.Dialer {
	d := &net.Dialer{Timeout: connectTimeout}
	if limit != nil {
		d.Control = func(_, address string, _ syscall.RawConn) error { return checkDialed(limit, address) }
	}
	return d
}

// Transport is an HTTP transport that enforces an outbound connection limit.
type Transport struct {
	limit           *api.OutboundLimit
	direct, proxied *http.Transport
}

// NewTransport returns a transport with the settings of base but with its own connection pool. A connection
// that was opened for an administrator must not be reused for a restricted caller.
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
	// The daemon's own HTTP proxy is allowed at any address, and it resolves host names itself, so only the
	// literal host in the URL can be checked.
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

// WithLimit returns a context in which requests to registries are subject to an outbound connection limit.
func WithLimit(ctx context.Context, limit *api.OutboundLimit) context.Context {
	return context.WithValue(ctx, limitKey{}, limit)
}

// RegistryLimit returns the outbound connection limit from the context that applies to requests for images in
// the given registry.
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
