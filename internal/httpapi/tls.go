package httpapi

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"
	"net/http"
	"time"

	"github.com/containerd/errdefs"
	"go.uber.org/zap"

	"shoal/internal/access"
)

// The API over the network is only for clients with a certificate of the cluster, or with a
// token once there are any. Others cannot send a request, except to learn that their certificate was
// removed: the TLS handshake happens here, with limits on time and number, before the HTTP server
// gets the connection.

// ClientAuth authenticates API clients on the network. It works while this node is a
// manager.
type ClientAuth interface {
	// APICertificate returns the certificate for clients that connect to this node by
	// name, "" if unknown, at its address local.
	APICertificate(name string, local net.IP) (*tls.Certificate, error)
	// VerifyClient returns the client that a certificate belongs to.
	VerifyClient(chain []*x509.Certificate) (access.Caller, error)
	// TakesTokens reports whether clients may come without a certificate, and show a token with
	// each request.
	TakesTokens() bool
	// IsFollower reports whether this node is a manager that does not lead. Its copy of the state may
	// not have a token or certificate yet that the leader has just created.
	IsFollower() bool
}

const (
	handshakeTime = 10 * time.Second
	// unauthLifetime is how long a client without a certificate has to show a valid token, or a webhook's secret.
	unauthLifetime = time.Minute
	// maxUnauth and maxUnauthPerAddr limit the connections that have not
	// authenticated yet, in total and for each address.
	maxUnauth        = 256
	maxUnauthPerAddr = 64
	// keepAlive detects disconnected clients of idle streams.
	keepAlive = 30 * time.Second
)

// clientSuites are for clients of Docker's API without TLS 1.3: docker-py before
// version 6, for example, only supports TLS 1.2. They have ephemeral keys and
// authenticated ciphers, like those of TLS 1.3, and exclude the weaker ones of TLS 1.2.
// The certificates have ECDSA keys.
var clientSuites = []uint16{
	tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256,
	tls.TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384,
	tls.TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256,
}

// ListenTLS opens the API's port on the network.
func ListenTLS(addr string, g ClientAuth, log *zap.Logger) (net.Listener, error) {
	config := net.ListenConfig{KeepAliveConfig: net.KeepAliveConfig{Enable: true, Idle: keepAlive, Interval: keepAlive / 3, Count: 3}}
	l, err := config.Listen(context.Background(), "tcp", addr)
	if err != nil {
		return nil, err
	}
	return newTLSListener(l, g, recheckInterval, log), nil
}

// ServeTLS answers requests on a listener of ListenTLS until ctx ends, and closes it.
func ServeTLS(ctx context.Context, l net.Listener, h http.Handler, g ClientAuth, log *zap.Logger) error {
	return runServer(ctx, l, &http.Server{Handler: asRemote(h, g), MaxHeaderBytes: maxNetworkHeader}, log)
}

// asRemote verifies the client's certificate again for each request: it may have
// expired since the handshake, or the cluster's root may have been rotated.
func asRemote(h http.Handler, g ClientAuth) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var chain []*x509.Certificate
		if r.TLS != nil {
			chain = r.TLS.PeerCertificates
		}
		c := callerOf(r.Context())
		c.way, c.From = overNetwork, clientAddr(r)
		if c.refusal != nil {
			w.Header().Set("Connection", "close")
		}
		if c.refusal != nil || len(chain) == 0 && g.TakesTokens() { // the caller stays unauthenticated
			h.ServeHTTP(w, r.WithContext(withCaller(r.Context(), c)))
			return
		}
		known, err := g.VerifyClient(chain)
		if err != nil {
			w.Header().Set("Connection", "close")
			writeError(w, errdefs.ErrUnauthenticated.WithMessage("this client is not let in any more: "+plain(err.Error())+"; get another certificate with \"shoal client-cert\" on a manager"))
			return
		}
		known.From, known.Node = c.From, c.Node
		c.Caller = known
		h.ServeHTTP(w, r.WithContext(withCaller(r.Context(), c)))
	})
}

func clientAddr(r *http.Request) string {
	host, _, err := net.SplitHostPort(r.RemoteAddr)
	if err != nil {
		return r.RemoteAddr
	}
	return host
}
