package router

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"time"

	"shoal/internal/connlimit"
	"shoal/internal/secret"
)

// The process asks the daemon over daemon.sock, in HTTP with JSON.

// certificateMessage is a tls.Certificate.
type certificateMessage struct {
	Chain [][]byte
	Key   secret.Bytes  // PKCS #8
	OCSP  []byte        `json:",omitempty"`
	Again time.Duration // see Certificates
}

func pack(c *tls.Certificate) (m certificateMessage, err error) {
	if c == nil || len(c.Certificate) == 0 {
		return m, errors.New("there is no certificate")
	}
	m.Chain, m.OCSP = c.Certificate, c.OCSPStaple
	key, err := x509.MarshalPKCS8PrivateKey(c.PrivateKey)
	m.Key = secret.NewBytes(key)
	if err != nil {
		return m, fmt.Errorf("the certificate's key: %w", err)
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

// questions answers the process.
func (r *Router) questions() http.Handler {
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
	mux.HandleFunc("GET /ask", func(w http.ResponseWriter, q *http.Request) {
		r.cfg.Ask(q.FormValue("service"))
		answer(w, nil, nil)
	})
	return mux
}

// questionTime bounds a question. An authority may take long to issue a certificate, but clients
// do not wait longer.
const questionTime = 30 * time.Second

// absentTime is how long a question waits for a daemon that is not there: it may be starting, and
// have started this process first.
const absentTime = 10 * time.Second

// maxQuestions bounds the questions at a time that any client can cause.
const maxQuestions = 16

// maxChallenges and maxChallengesPerAddr bound the requests for ACME challenges that wait for their question.
const (
	maxChallenges        = 256
	maxChallengesPerAddr = 32
)

// asker is the process's end.
type asker struct {
	*peer
	places     chan struct{}
	challenges *connlimit.Limiter
}

func newAsker(dir directory) asker {
	return asker{newPeer(dir, daemonSocket), make(chan struct{}, maxQuestions), connlimit.NewFair(maxChallenges, maxChallengesPerAddr)}
}

// patient repeats a question until the daemon is there.
func (a asker) patient(ctx context.Context, path string, out any) error {
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for end := time.Now().Add(absentTime); ; {
		err := a.call(ctx, path, nil, out)
		if !nobody(err) || time.Now().After(end) {
			return err
		}
		select {
		case <-ctx.Done():
			return err
		case <-tick.C:
		}
	}
}

// enter waits for a place.
func (a asker) enter(ctx context.Context) error {
	select {
	case a.places <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (a asker) certificate(ctx context.Context, name, protocol string) (*tls.Certificate, time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, questionTime)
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

func (a asker) challenge(ctx context.Context, from net.Addr, host, token string) (text string, err error) {
	ctx, cancel := context.WithTimeout(ctx, questionTime)
	defer cancel()
	defer a.challenges.Add(from, cancel).Leave()
	if err := a.enter(ctx); err != nil {
		return "", err
	}
	defer func() { <-a.places }()
	err = a.call(ctx, "challenge?"+url.Values{"host": {host}, "token": {token}}.Encode(), nil, &text)
	return text, err
}

func (a asker) task(ctx context.Context, service string) error {
	ctx, cancel := context.WithTimeout(ctx, questionTime)
	defer cancel()
	return a.call(ctx, "ask?"+url.Values{"service": {service}}.Encode(), nil, nil)
}
