package target

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"

	"golang.org/x/net/http/httpproxy"
)

// errProxyRefuses means that the proxy does not allow the connection, so that retries are useless.
var errProxyRefuses = errors.New("the proxy refuses the connection")

// useProxy applies HTTPS_PROXY, HTTP_PROXY and NO_PROXY of this process to the bucket's URL.
func (s *s3) useProxy() error {
	proxy, err := httpproxy.FromEnvironment().ProxyFunc()(&s.bucket)
	if err != nil || proxy == nil {
		return err
	}
	s.proxyHost = proxy.Host
	s.transport.Proxy = http.ProxyURL(proxy)
	s.transport.OnProxyConnectResponse = checkTunnel
	return nil
}

func checkTunnel(_ context.Context, _ *url.URL, _ *http.Request, resp *http.Response) error {
	if resp.StatusCode == http.StatusForbidden || resp.StatusCode == http.StatusProxyAuthRequired {
		return fmt.Errorf("%w with %d %s", errProxyRefuses, resp.StatusCode, http.StatusText(resp.StatusCode))
	}
	return nil
}

// nameProxy adds the proxy to an error that it may have caused. The proxy is set in the daemon's
// environment, where the user of a command does not see it. Its URL may contain a password.
func (s *s3) nameProxy(err error) error {
	if s.proxyHost == "" {
		return err
	}
	if answer, ok := errors.AsType[*s3Error](err); ok && answer.Code != "" {
		return err // only S3 itself sends a code
	}
	return fmt.Errorf("%w (through proxy %s; to bypass it, add %s to NO_PROXY on the node)", err, s.proxyHost, s.bucket.Hostname())
}
