package git

import (
	"net/http"
	"net/url"

	"golang.org/x/net/proxy"

	"shoal/internal/api"
	"shoal/internal/outbound"
)

// guardedScheme names the guarded dialer as a proxy: go-git has no other way to choose the dialer for SSH.
const guardedScheme = "guarded"

func init() {
	proxy.RegisterDialerType(guardedScheme, func(*url.URL, proxy.Dialer) (proxy.Dialer, error) {
		return proxy.FromEnvironmentUsing(outbound.Dialer(&api.OutboundLimit{})), nil
	})
}

var guardedTransport = outbound.NewTransport(&api.OutboundLimit{}, &http.Transport{
	Proxy:               http.ProxyFromEnvironment,
	TLSHandshakeTimeout: connectTimeout,
	IdleConnTimeout:     connectTimeout,
	ForceAttemptHTTP2:   true,
})

func httpTransport(guarded bool) http.RoundTripper {
	if guarded {
		return guardedTransport
	}
	return http.DefaultTransport
}
