package router

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"time"

	"github.com/shoal-cluster/shoal/cluster/access/appsession"
	"github.com/shoal-cluster/shoal/cluster/lib/connlimit"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

// The proxy process sends requests to the daemon over daemon.sock, using HTTP and JSON.

// certificateMessage is the JSON form of a tls.Certificate.
type certificateMessage struct {
	Chain [][]byte
	Key   secret.Bytes  // PKCS #8
	OCSP  []byte        `json:",omitempty"`
	Again time.Duration // how long the proxy may cache the certificate; see Certificates
}

func pack(c *tls.Certificate) (m certificateMessage, err error) {
	if c == nil || len(c.Certificate) == 0 {
		return m, errors.New("there is no certificate")
	}
	m.Chain, m.OCSP = c.Certificate, c.OCSPStaple
	key, err := x509.MarshalPKCS8PrivateKey(c.PrivateKey)
	m.Key = secret.NewBytes(key)
	if err != nil {
		return m, fmt.Errorf("encode the certificate's private key: %w", err)
	}
	return m, nil
}

func (m certificateMessage) unpack() (*tls.Certificate, error) {
	key, err := x509.ParsePKCS8PrivateKey(m.Key.Reveal())
	if err != nil {
		return nil, fmt.Errorf("read the certificate's key: %w", err)
	}
	leaf, err := x509.ParseCertificate(m.Chain[0])
	if err != nil {
		return nil, fmt.Errorf("read the certificate: %w", err)
	}
	return &tls.Certificate{Certificate: m.Chain, PrivateKey: key, OCSPStaple: m.OCSP, Leaf: leaf}, nil
}

// proxyRequestHandler returns the daemon's HTTP handler for requests from the proxy process.
func (r *Router) proxyRequestHandler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /certificate", func(w http.ResponseWriter, q *http.Request) {
		var m certificateMessage
		c, again, err := r.cfg.Certificates.Certificate(q.Context(), q.FormValue("name"), q.FormValue("protocol"))
		if err == nil {
			m, err = pack(c)
			m.Again = again
		}
		answer(w, m, err)
	})
	mux.HandleFunc("GET /challenge", func(w http.ResponseWriter, q *http.Request) {
		text, err := r.cfg.Certificates.Challenge(q.Context(), q.FormValue("host"), q.FormValue("token"))
		answer(w, text, err)
	})
	mux.HandleFunc("POST /session", func(w http.ResponseWriter, q *http.Request) {
		var request appsession.Request
		var session appsession.Answer
		err := json.NewDecoder(q.Body).Decode(&request)
		if err == nil {
			session, err = r.cfg.AppSession(q.Context(), request)
		}
		answer(w, session, err)
	})
	mux.HandleFunc("GET /ask", func(w http.ResponseWriter, q *http.Request) {
		r.cfg.Ask(q.FormValue("service"))
		answer(w, nil, nil)
	})
	return mux
}

// daemonRequestTimeout is the timeout for a request from the proxy process to the daemon. A certificate authority may
// need longer to issue a certificate, but clients do not wait longer than this.
const daemonRequestTimeout = 30 * time.Second

// absentTime is how long the proxy process retries a request while the daemon is not listening. The daemon
// may still be starting, and may have started the proxy process first.
const absentTime = 10 * time.Second

// maxDaemonRequests limits the number of concurrent requests to the daemon that arbitrary clients can trigger.
const maxDaemonRequests = 16

// maxChallenges and maxChallengesPerAddr limit how many ACME challenge requests may wait for the daemon, in
// total and per client IP address.
const (
	maxChallenges        = 256
	maxChallengesPerAddr = 32
)

// maxLogins and maxLoginsPerAddr limit how many codes and unknown tokens may wait for a manager.
const (
	maxLogins        = 256
	maxLoginsPerAddr = 128
)

// daemonClient is the client that the proxy process uses to send requests to the daemon.
type daemonClient struct {
	*peer
	places     chan struct{}
	challenges *connlimit.Limiter
	logins     *connlimit.Limiter
}

func newDaemonClient(dir directory) daemonClient {
	return daemonClient{
		peer:       newPeer(dir, daemonSocket),
		places:     make(chan struct{}, maxDaemonRequests),
		challenges: connlimit.NewFair(maxChallenges, maxChallengesPerAddr),
		logins:     connlimit.NewFair(maxLogins, maxLoginsPerAddr),
	}
}

// patient sends a request to the daemon and retries for up to absentTime while the daemon is not listening.
func (a daemonClient) patient(ctx context.Context, path string, out any) error {
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for end := time.Now().Add(absentTime); ; {
		err := a.call(ctx, path, nil, out)
		if !isNotListening(err) || time.Now().After(end) {
			return err
		}
		select {
		case <-ctx.Done():
			return err
		case <-tick.C:
		}
	}
}

// enter waits until fewer than maxDaemonRequests requests to the daemon are in progress, and then counts this
// request toward that limit.
func (a daemonClient) enter(ctx context.Context) error {
	select {
	case a.places <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (a daemonClient) certificate(ctx context.Context, name, protocol string) (*tls.Certificate, time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, daemonRequestTimeout)
	defer cancel()
	if protocol != "" {
		if err := a.enter(ctx); err != nil {
			return nil, 0, err
		}
		defer func() { <-a.places }()
	}
	var m certificateMessage
	if err := a.patient(ctx, "certificate?"+url.Values{"name": {name}, "protocol": {protocol}}.Encode(), &m); err != nil {
		return nil, 0, err
	}
	if len(m.Chain) == 0 {
		return nil, 0, errors.New("the daemon answered without a certificate")
	}
	cert, err := m.unpack()
	return cert, m.Again, err
}

func (a daemonClient) challenge(ctx context.Context, from net.Addr, host, token string) (text string, err error) {
	ctx, cancel := context.WithTimeout(ctx, daemonRequestTimeout)
	defer cancel()
	defer a.challenges.Add(from, cancel).Leave()
	if err := a.enter(ctx); err != nil {
		return "", err
	}
	defer func() { <-a.places }()
	err = a.call(ctx, "challenge?"+url.Values{"host": {host}, "token": {token}}.Encode(), nil, &text)
	return text, err
}

func (a daemonClient) session(ctx context.Context, from net.Addr, q appsession.Request) (session appsession.Answer, err error) {
	ctx, cancel := context.WithTimeout(ctx, daemonRequestTimeout)
	defer cancel()
	defer a.logins.Add(from, cancel).Leave()
	err = a.call(ctx, "session", q, &session)
	return session, err
}

func (a daemonClient) task(ctx context.Context, service string) error {
	ctx, cancel := context.WithTimeout(ctx, daemonRequestTimeout)
	defer cancel()
	return a.call(ctx, "ask?"+url.Values{"service": {service}}.Encode(), nil, nil)
}
