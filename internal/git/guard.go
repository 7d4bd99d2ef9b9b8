package git

import (
	"errors"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"syscall"

	"golang.org/x/net/proxy"

	"shoal/internal/api"
)

// Guarded connections are checked when they are dialed: a name or a redirect can lead anywhere.

var errOnNode = errors.New("a loopback or link-local address takes all rights to the cluster: use another address of the server")

var guardedDialer = &net.Dialer{Timeout: connectTimeout, Control: func(_, address string, _ syscall.RawConn) error { return checkDialed(address) }}

func checkDialed(address string) error {
	if to, err := netip.ParseAddrPort(address); err != nil || api.OnlyFromNode(to.Addr()) {
		return errOnNode
	}
	return nil
}

// guardedScheme names guardedDialer as a proxy: go-git has no other way to choose the dialer for SSH.
const guardedScheme = "guarded"

func init() {
	proxy.RegisterDialerType(guardedScheme, func(*url.URL, proxy.Dialer) (proxy.Dialer, error) {
		return proxy.FromEnvironmentUsing(guardedDialer), nil
	})
}

func httpTransport(guarded bool) http.RoundTripper {
	if guarded {
		return guardedTransport{}
	}
	return http.DefaultTransport
}

type guardedTransport struct{}

var guardedDirect = &http.Transport{DialContext: guardedDialer.DialContext, TLSHandshakeTimeout: connectTimeout, ForceAttemptHTTP2: true, IdleConnTimeout: connectTimeout}

func (guardedTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	// The manager's own proxy may have any address, and resolves names itself.
	via, _ := http.ProxyFromEnvironment(r)
	if a, err := netip.ParseAddr(r.URL.Hostname()); via != nil && (err != nil || !api.OnlyFromNode(a)) {
		return http.DefaultTransport.RoundTrip(r)
	}
	return guardedDirect.RoundTrip(r)
}
