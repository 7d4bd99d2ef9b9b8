package git

import (
	"context"
	"net"
	"net/http"
	"net/url"

	"golang.org/x/net/proxy"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/outbound"
)

// guardedScheme is a fake proxy URL scheme that selects the dialer with outbound connection restrictions.
// go-git has no other way to choose the dialer for SSH.
const guardedScheme = "guarded"

func init() {
	proxy.RegisterDialerType(guardedScheme, func(*url.URL, proxy.Dialer) (proxy.Dialer, error) {
		return guardedDialer(), nil
	})
}

var guardedTransport = outbound.NewTransport(&api.OutboundLimit{}, &http.Transport{
	Proxy:               http.ProxyFromEnvironment,
	TLSHandshakeTimeout: connectTimeout,
	IdleConnTimeout:     connectTimeout,
	ForceAttemptHTTP2:   true,
})

// httpClient returns a client for a git server. checkRedirect has the meaning of http.Client.CheckRedirect.
func httpClient(guarded bool, checkRedirect func(next *http.Request, earlier []*http.Request) error) *http.Client {
	client := &http.Client{Transport: http.DefaultTransport, CheckRedirect: checkRedirect}
	if guarded {
		client.Transport = guardedTransport
	}
	return client
}

// dialTCP connects to an SSH server in the same way as go-git does.
func dialTCP(ctx context.Context, address string, guarded bool) (net.Conn, error) {
	if !guarded {
		return proxy.Dial(ctx, "tcp", address)
	}
	return guardedDialer().Dial("tcp", address)
}

func guardedDialer() proxy.Dialer {
	return proxy.FromEnvironmentUsing(outbound.Dialer(&api.OutboundLimit{}))
}
