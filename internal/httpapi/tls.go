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

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/service/control/feature"
)

// The network API accepts only clients with a certificate from the cluster, or clients with a token if the
// cluster has any tokens. Other clients cannot send a request, except to be told that their certificate was
// revoked. The TLS handshake is performed here, with limits on its duration and on the number of connections,
// before the HTTP server gets the connection.

// ClientAuth authenticates API clients that connect over the network. It works only while this node is a manager.
type ClientAuth interface {
	// APICertificate returns the server certificate for a client that connects to this node. name is the host
	// name that the client used, or "" if it is unknown. local is the IP address on which the connection
	// arrived.
	APICertificate(name string, local net.IP) (*tls.Certificate, error)
	// VerifyClient returns the client that a certificate belongs to.
	VerifyClient(chain []*x509.Certificate) (access.Caller, error)
	// TakesTokens reports whether clients may connect without a certificate and authenticate each request
	// with a token.
	TakesTokens() bool
	// IsFollower reports whether this node is a manager but not the leader. A follower's copy of the state
	// may not yet contain a token or certificate that the leader has just created.
	IsFollower() bool
}

const (
	handshakeTime = 10 * time.Second
	// unauthLifetime is how long a client without a certificate has to present a valid token or webhook
	// secret before its connection is closed.
	unauthLifetime = time.Minute
	// maxUnauth and maxUnauthPerAddr limit the number of unauthenticated connections, in total and per IP address.
	maxUnauth        = 256
	maxUnauthPerAddr = 64
	// keepAlive is the TCP keepalive idle time, which detects clients that have disconnected from idle streams.
	keepAlive = 30 * time.Second
)

// clientSuites lists the TLS 1.2 cipher suites for Docker API clients without TLS 1.3, such as docker-py
// before version 6. Like TLS 1.3, these suites use ephemeral keys and authenticated encryption. The weaker
// TLS 1.2 suites are excluded. Only ECDSA suites are needed, because the certificates have ECDSA keys.
var clientSuites = []uint16{
	tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256,
	tls.TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384,
	tls.TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256,
}

// ListenTLS opens the TLS port on which the API is served over the network.
func ListenTLS(addr string, g ClientAuth, log *zap.Logger) (net.Listener, error) {
	config := net.ListenConfig{KeepAliveConfig: net.KeepAliveConfig{Enable: true, Idle: keepAlive, Interval: keepAlive / 3, Count: 3}}
	l, err := config.Listen(context.Background(), "tcp", addr)
	if err != nil {
		return nil, err
	}
	return WithTLS(l, g, log), nil
}

// WithTLS is ListenTLS for a port that is open already.
func WithTLS(l net.Listener, g ClientAuth, log *zap.Logger) net.Listener {
	return newTLSListener(l, g, recheckInterval, log)
}

// ServeTLS handles HTTP requests on a listener from ListenTLS until ctx is canceled, and then closes the listener.
func ServeTLS(ctx context.Context, l net.Listener, h http.Handler, g ClientAuth, log *zap.Logger) error {
	return runServer(ctx, l, &http.Server{Handler: asRemote(h, g), MaxHeaderBytes: maxNetworkHeader}, log)
}

// asRemote verifies the client's certificate again for each request, because the certificate may have expired
// since the handshake, or the cluster's root CA may have been rotated.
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
		if c.refusal != nil || len(chain) == 0 && g.TakesTokens() { // The caller stays unauthenticated at this point.
			h.ServeHTTP(w, r.WithContext(withCaller(r.Context(), c)))
			return
		}
		known, err := g.VerifyClient(chain)
		if err != nil {
			w.Header().Set("Connection", "close")
			writeError(w, errdefs.ErrUnauthenticated.WithMessage("this client's certificate is no longer accepted: "+feature.PlainMessage(err.Error())+
				"; get another certificate with \"shoal client-cert\" on a manager"))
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
