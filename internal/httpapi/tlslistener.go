package httpapi

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/lib/connlimit"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
)

// tlsListener accepts connections from clients with a valid certificate, and closes a connection when its
// certificate becomes invalid.
type tlsListener struct {
	net.Listener
	auth     ClientAuth
	config   *tls.Config
	log      *zap.Logger
	unauth   *connlimit.Limiter // connections that have not authenticated yet
	accepted chan net.Conn
	closed   chan struct{}
	once     sync.Once
	tasks    sync.WaitGroup // tracks all goroutines of the listener

	mu    sync.Mutex
	conns map[*clientConn]bool
}

// clientConn wraps the TCP connection underneath TLS, so that the listener notices when the connection is closed.
type clientConn struct {
	net.Conn
	listener *tlsListener
	tls      *tls.Conn
	// the connection's slot in the limiter for unauthenticated connections, held until the client authenticates
	place connlimit.Place
	// removed is set if the cluster issued the client's certificate but has since revoked it. The client
	// stays unauthenticated, and gets this error in response to its first request.
	removed error
	expiry  *time.Timer // closes the connection if the client does not authenticate in time
}

// recheckInterval is how often the client certificates of open connections are verified again. Within a
// second after a certificate expires or the cluster's root CA is rotated, all connections of that client are
// closed, including exec sessions in containers.
const recheckInterval = time.Second

func newTLSListener(inner net.Listener, auth ClientAuth, recheck time.Duration, log *zap.Logger) *tlsListener {
	l := &tlsListener{
		Listener: inner, auth: auth, log: log.Named("api"), unauth: connlimit.New(maxUnauth, maxUnauthPerAddr),
		accepted: make(chan net.Conn), closed: make(chan struct{}), conns: map[*clientConn]bool{},
	}
	l.config = &tls.Config{
		MinVersion:   tls.VersionTLS12,
		CipherSuites: clientSuites,
		NextProtos:   []string{"http/1.1"}, // HTTP/2 is disabled because attach and exec need to hijack the connection.
		ClientAuth:   tls.RequireAnyClientCert,
		GetCertificate: func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
			var local net.IP
			if a, ok := hello.Conn.LocalAddr().(*net.TCPAddr); ok {
				local = a.IP
			}
			return auth.APICertificate(hello.ServerName, local)
		},
		SessionTicketsDisabled: true, // A resumed TLS session would use an outdated certificate.
	}
	l.config.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		config := l.config.Clone()
		if auth.TakesTokens() || auth.IsFollower() {
			config.ClientAuth = tls.RequestClientCert
		}
		// The client certificate is verified here instead of by crypto/tls, which would need the root CA
		// certificates already when the daemon starts.
		config.VerifyConnection = func(cs tls.ConnectionState) error {
			err := l.admit(hello.Context(), cs.PeerCertificates)
			if c, ok := hello.Conn.(*clientConn); ok && errors.As(err, new(*clusterapi.UnknownCertificateError)) {
				c.removed = err
				return hello.Context().Err()
			}
			return err
		}
		return config, nil
	}
	l.tasks.Go(l.accept)
	l.tasks.Go(func() { l.recheck(recheck) })
	return l
}

var errCertificateRequired = errors.New("the client has no certificate, and the cluster has no tokens")

// admit returns an error if a client may not complete its TLS handshake. A follower waits briefly before it
// rejects a client, because the client's certificate or the cluster's first token may not have been
// replicated from the leader yet. ctx is canceled when the listener drops the connection.
func (l *tlsListener) admit(ctx context.Context, chain []*x509.Certificate) error {
	ctx, cancel := context.WithTimeout(ctx, tokenLag)
	defer cancel()
	for {
		err := l.verify(chain)
		var unknown *clusterapi.UnknownCertificateError
		mayBeNew := errors.Is(err, errCertificateRequired) || errors.As(err, &unknown)
		if !mayBeNew || !l.auth.IsFollower() || ctx.Err() != nil {
			return err
		}
		notify.Sleep(ctx, leaderPollInterval)
	}
}

func (l *tlsListener) verify(chain []*x509.Certificate) error {
	if len(chain) > 0 {
		_, err := l.auth.VerifyClient(chain)
		return err
	}
	if !l.auth.TakesTokens() {
		return errCertificateRequired
	}
	return nil
}

func (l *tlsListener) accept() {
	for {
		conn, err := l.Listener.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			l.log.Warn("cannot accept a connection to the API", zap.Error(err))
			select {
			case <-time.After(time.Second): // Wait before retrying, for example after a "too many open files" error.
				continue
			case <-l.closed:
				return
			}
		}
		ctx, cancel := context.WithTimeout(context.Background(), handshakeTime)
		// Add connections to the limiter in the order of their arrival, because the limiter evicts the
		// connection that has waited longest.
		place := l.unauth.Add(conn.RemoteAddr(), func() {
			// Cancel the context too, because a handshake that is waiting in admit does not notice that the
			// connection was closed.
			cancel()
			_ = conn.Close()
		})
		l.tasks.Go(func() {
			defer cancel()
			l.handshake(ctx, conn, place)
		})
	}
}

func (l *tlsListener) handshake(ctx context.Context, conn net.Conn, place connlimit.Place) {
	c := &clientConn{Conn: conn, listener: l, place: place}
	c.expiry = time.AfterFunc(unauthLifetime, func() { _ = conn.Close() })
	c.tls = tls.Server(c, l.config)
	err := c.tls.HandshakeContext(ctx)
	if err != nil || len(c.tls.ConnectionState().PeerCertificates) > 0 && c.removed == nil {
		c.liftLimits()
	}
	if err != nil {
		l.log.Debug("refused a connection to the API", zap.Stringer("from", conn.RemoteAddr()), zap.Error(err))
		var plain tls.RecordHeaderError
		if errors.As(err, &plain) && plain.Conn != nil {
			_ = plain.Conn.SetDeadline(time.Now().Add(time.Second))
			// Send a readable error to users who connected with plain HTTP instead of TLS.
			_, _ = io.WriteString(plain.Conn, plainRefusal)
		}
		_ = conn.Close()
		return
	}
	l.mu.Lock()
	l.conns[c] = true
	l.mu.Unlock()
	select {
	case l.accepted <- c.tls:
	case <-l.closed:
		_ = c.Close()
	}
}

const plainRefusal = "HTTP/1.0 400 Bad Request\r\nContent-Type: application/json\r\nConnection: close\r\n\r\n" +
	`{"message":"this port speaks TLS only, with a token in SHOAL_TOKEN or a client certificate: get one with \"shoal token create\" or \"shoal client-cert\" on a manager"}` + "\n"

// recheck closes the connections of clients whose certificate is no longer valid.
func (l *tlsListener) recheck(every time.Duration) {
	tick := time.NewTicker(every)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-l.closed:
			return
		}
		for _, c := range l.open() {
			chain := c.tls.ConnectionState().PeerCertificates
			if len(chain) == 0 {
				continue // This connection has no certificate. Each of its requests is authenticated with a token.
			}
			if c.removed != nil {
				continue // A connection with a revoked certificate is closed anyway after its first response, or when its timeout expires.
			}
			if _, err := l.auth.VerifyClient(chain); err != nil {
				l.log.Info("connection closed: the client's certificate is no longer valid", zap.Stringer("from", c.RemoteAddr()), zap.Error(err))
				_ = c.Close()
			}
		}
	}
}

func (l *tlsListener) open() []*clientConn {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Collect(maps.Keys(l.conns))
}

// liftLimits removes the timeout and the connection limit that apply while a connection is unauthenticated.
func (c *clientConn) liftLimits() {
	c.place.Leave()
	c.expiry.Stop()
}

// Close closes the connection and removes it from the listener. It is called by the TLS connection when the
// HTTP server closes that connection, or directly by the listener.
func (c *clientConn) Close() error {
	c.liftLimits()
	c.listener.mu.Lock()
	delete(c.listener.conns, c)
	c.listener.mu.Unlock()
	return c.Conn.Close()
}

func (l *tlsListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.accepted:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Close stops the listener and aborts unfinished TLS handshakes. The HTTP server closes the connections that
// were already accepted.
func (l *tlsListener) Close() error {
	l.once.Do(func() { close(l.closed) })
	err := l.Listener.Close()
	l.unauth.Close()
	l.tasks.Wait()
	return err
}
