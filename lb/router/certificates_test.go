package router

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"math/big"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/lb/route"
)

// authority is a certificate authority (CA) for tests.
type authority struct {
	key   *ecdsa.PrivateKey
	cert  *x509.Certificate
	roots *x509.CertPool
	asked atomic.Int64
	down  atomic.Bool
}

func newAuthority(t testing.TB) *authority {
	t.Helper()
	a := &authority{roots: x509.NewCertPool()}
	a.key, _ = ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	of := &x509.Certificate{SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "test"}, IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign, NotAfter: time.Now().Add(time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, of, of, a.key.Public(), a.key)
	if err != nil {
		t.Fatal(err)
	}
	a.cert, _ = x509.ParseCertificate(der)
	a.roots.AddCert(a.cert)
	return a
}

// copy makes this CA use the key and root certificate of another CA, so that the other CA's clients trust its
// certificates.
func (a *authority) copy(from *authority) { a.key, a.cert, a.roots = from.key, from.cert, from.roots }

func (a *authority) Certificate(_ context.Context, name, protocol string) (*tls.Certificate, time.Duration, error) {
	a.asked.Add(1)
	if name != "web.test" || a.down.Load() {
		return nil, 0, errors.New("unknown name")
	}
	of := &x509.Certificate{SerialNumber: big.NewInt(a.asked.Load()), DNSNames: []string{name}, NotAfter: time.Now().Add(time.Hour)}
	if protocol != "" {
		of.Subject.CommonName = protocol
	}
	der, err := x509.CreateCertificate(rand.Reader, of, a.cert, a.key.Public(), a.key)
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: a.key, Leaf: of}, time.Hour, err
}

func (a *authority) Challenge(context.Context, string, string) (string, error) { return "", nil }

func serveTLS(t *testing.T, c *certificates) (addr string) {
	t.Helper()
	l := tls.NewListener(listen(t), c.config())
	s := newServer(newEdge(t, route.Route{Secure: true}, task(t, says("ok"))).handler, nil)
	go func() { _ = s.Serve(l) }()
	t.Cleanup(func() { _ = s.Close() })
	return l.Addr().String()
}

func TestCertificates(t *testing.T) {
	a := newAuthority(t)
	c := newCertificates(a.Certificate)
	addr := serveTLS(t, c)
	var all sync.WaitGroup
	for range 20 {
		all.Go(func() {
			conn, err := tls.Dial("tcp", addr, &tls.Config{RootCAs: a.roots, ServerName: "Web.test"})
			if err != nil {
				t.Error(err)
				return
			}
			_ = conn.Close()
		})
	}
	all.Wait()
	if a.asked.Load() != 1 {
		t.Errorf("20 clients asked %d times", a.asked.Load())
	}
	a.down.Store(true) // TLS handshakes must keep working while the CA is down, even when the certificate is due for a refresh.
	c.mu.Lock()
	c.names["web.test"].again = time.Now().Add(-time.Minute)
	c.mu.Unlock()
	for range 3 {
		resp, err := clientTo(t, addr, a.roots).Get("https://web.test/")
		if err != nil {
			t.Fatal(err)
		}
		if _ = resp.Body.Close(); resp.ProtoMajor != 2 || resp.StatusCode != 200 {
			t.Errorf("%s %d", resp.Proto, resp.StatusCode)
		}
	}
	for range 10 {
		if _, err := tls.Dial("tcp", addr, &tls.Config{RootCAs: a.roots, ServerName: "unknown.test"}); err == nil {
			t.Error("a name without a certificate has one")
		}
	}
	if n := a.asked.Load(); n > 3 {
		t.Errorf("the authority was asked %d times", n)
	}
	if _, err := tls.Dial("tcp", addr, &tls.Config{RootCAs: a.roots, ServerName: "web.test", MaxVersion: tls.VersionTLS11}); err == nil {
		t.Error("TLS 1.1 is accepted")
	}
}

func TestAuthorityChallenge(t *testing.T) {
	a := newAuthority(t)
	addr := serveTLS(t, newCertificates(a.Certificate))
	c, err := tls.Dial("tcp", addr, &tls.Config{RootCAs: a.roots, ServerName: "web.test", NextProtos: []string{acmeProtocol}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if s := c.ConnectionState(); s.NegotiatedProtocol != acmeProtocol || s.PeerCertificates[0].Subject.CommonName != acmeProtocol {
		t.Errorf("%+v", s)
	}
}

// TestManyNames checks that TLS handshakes for many unknown domains neither exhaust memory nor delay
// handshakes for a domain that has a route.
func TestManyNames(t *testing.T) {
	a := newAuthority(t)
	hold := make(chan struct{})
	c := newCertificates(func(ctx context.Context, name, protocol string) (*tls.Certificate, time.Duration, error) {
		if name != "web.test" {
			<-hold
		}
		return a.Certificate(ctx, name, protocol)
	})
	c.set(map[string]route.Certificate{"web.test": {}})
	ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
	defer cancel()
	for i := range maxNames * 2 {
		_, _ = c.get(ctx, fmt.Sprintf("n%d.test", i))
	}
	if _, err := c.get(t.Context(), "web.test"); err != nil {
		t.Error(err)
	}
	close(hold)
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.names) > maxNames {
		t.Errorf("%d names", len(c.names))
	}
}

// TestForget checks that unknown domains never evict a domain that has a route from the certificate cache.
func TestForget(t *testing.T) {
	c := newCertificates(nil)
	c.set(map[string]route.Certificate{"web.test": {}})
	c.names["web.test"] = &cachedCertificate{}
	for i := range maxNames {
		c.names[fmt.Sprintf("n%d.test", i)] = &cachedCertificate{}
	}
	c.forget()
	if c.names["web.test"] == nil || len(c.names) > maxNames*3/4 {
		t.Errorf("%d names are left, and web.test is %v", len(c.names), c.names["web.test"])
	}
}

// TestTickets checks that a client can resume its TLS session after the node's reverse proxy process has been
// replaced.
func TestTickets(t *testing.T) {
	a := newAuthority(t)
	dir, err := openDirectory(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer dir.close()
	cache := tls.NewLRUClientSessionCache(1)
	for i := range 2 {
		c := newCertificates(a.Certificate)
		conf := c.config()
		keys, err := ticketKeysOf(dir)
		if err != nil {
			t.Fatal(err)
		}
		conf.SetSessionTicketKeys(keys)
		l := tls.NewListener(listen(t), conf)
		go func() {
			conn, err := l.Accept()
			if err == nil {
				_, _ = conn.Write([]byte("x"))
				_ = conn.Close()
			}
		}()
		conn, err := tls.Dial("tcp", l.Addr().String(), &tls.Config{RootCAs: a.roots, ServerName: "web.test", ClientSessionCache: cache})
		if err != nil {
			t.Fatal(err)
		}
		_, _ = conn.Read(make([]byte, 1)) // Reading makes the client process the TLS session tickets, which arrive first.
		if got := conn.ConnectionState().DidResume; got != (i == 1) {
			t.Errorf("connection %d: resumed: %v", i, got)
		}
		_ = conn.Close()
	}
	old := time.Now().Add(-ticketTime * 2)
	if err := os.Chtimes(dir.path(ticketsFile), old, old); err != nil {
		t.Fatal(err)
	}
	if keys, err := ticketKeysOf(dir); len(keys) != 2 || err != nil {
		t.Errorf("a day later: %d keys, %v", len(keys), err)
	}
}

var _ net.Listener = limited{}

// TestHandedOverCertificates checks that a new reverse proxy process receives the certificates from the old
// process, so that it has them even while the CA is unreachable.
func TestHandedOverCertificates(t *testing.T) {
	a := newAuthority(t)
	old, next := newCertificates(a.Certificate), newCertificates(a.Certificate)
	want, err := old.get(t.Context(), "web.test")
	if err != nil {
		t.Fatal(err)
	}
	a.down.Store(true)
	next.unpack(old.pack())
	got, err := next.get(t.Context(), "web.test")
	if err != nil || !bytes.Equal(got.Certificate[0], want.Certificate[0]) {
		t.Errorf("%v, want the same certificate", err)
	}
	next.unpack([]byte("{"))
}
