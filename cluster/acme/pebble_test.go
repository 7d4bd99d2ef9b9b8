package acme

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/miekg/dns"
	"go.uber.org/zap/zaptest"

	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/pebble"
)

// world is a test environment with an ACME server that validates domains against a reverse proxy like the one
// on a node.
type world struct {
	t        *testing.T
	store    *store.Store
	settings Settings
	leader   atomic.Pointer[Manager] // The current leader's certificate manager, which the reverse proxy queries.
	// front intercepts requests to the certificate authority, and can reject or forward them. If front is
	// nil, all requests are forwarded.
	front    atomic.Pointer[http.HandlerFunc]
	pass     http.Handler
	orders   atomic.Int32
	replaces atomic.Int32 // The number of certificate orders that name the certificate they replace.
	asks     atomic.Int32 // The number of requests for ACME renewal information.
	accounts atomic.Int32
	// plain handles requests to the reverse proxy's HTTP port. If plain is nil, the proxy responds to ACME
	// challenges.
	plain     atomic.Pointer[http.HandlerFunc]
	overTLS   atomic.Int32 // The number of ACME challenges answered over TLS.
	overPlain atomic.Int32 // The number of ACME challenges answered over HTTP.
	brokenTLS atomic.Bool  // If set, the reverse proxy's TLS port has no certificate.
	// lookUpTXT answers the TXT queries of the certificate authority. If it is nil, there are no such records.
	lookUpTXT atomic.Pointer[func(name string) []dns.RR]
}

func newWorld(t *testing.T) *world {
	t.Helper()
	binary := pebble.Binary(t)
	w := &world{t: t, store: store.New()}
	target := w.startPebble(binary, w.startPlain(), w.startTLS(), w.startDNS())

	proxy := &httputil.ReverseProxy{
		Rewrite:   func(r *httputil.ProxyRequest) { r.SetURL(target); r.Out.Host = r.In.Host },
		Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true},
	}
	w.pass = proxy
	front := httptest.NewTLSServer(http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/order-plz":
			w.orders.Add(1)
			if strings.Contains(payloadOf(t, r), `"replaces"`) {
				w.replaces.Add(1)
			}
		case "/sign-me-up":
			w.accounts.Add(1)
		}
		if strings.Contains(r.URL.Path, "/renewalInfo/") {
			w.asks.Add(1)
		}
		if f := w.front.Load(); f != nil {
			(*f)(rw, r)
			return
		}
		proxy.ServeHTTP(rw, r)
	}))
	t.Cleanup(front.Close)
	root := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: front.Certificate().Raw})
	w.settings = Settings{Directory: front.URL + "/dir", Root: string(root)}
	return w
}

// payloadOf returns the signed payload of an ACME request, and leaves the request body readable.
func payloadOf(t *testing.T, r *http.Request) string {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		t.Error(err)
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	var signed struct{ Payload string }
	if err := json.Unmarshal(body, &signed); err != nil {
		t.Error(err)
	}
	text, err := base64.RawURLEncoding.DecodeString(signed.Payload)
	if err != nil {
		t.Error(err)
	}
	return string(text)
}

func (w *world) listen() net.Listener {
	w.t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		w.t.Fatal(err)
	}
	return l
}

func port(l net.Listener) int { return l.Addr().(*net.TCPAddr).Port }

func (w *world) startPlain() int {
	l := w.listen()
	s := &http.Server{Handler: http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		if f := w.plain.Load(); f != nil {
			(*f)(rw, r)
			return
		}
		host, _, _ := net.SplitHostPort(r.Host)
		text, err := w.leader.Load().Challenge(r.Context(), host, r.URL.Path[strings.LastIndex(r.URL.Path, "/")+1:])
		if err != nil || text == "" {
			http.NotFound(rw, r)
			return
		}
		w.overPlain.Add(1)
		_, _ = io.WriteString(rw, text)
	})}
	go func() { _ = s.Serve(l) }()
	w.t.Cleanup(func() { _ = s.Close() })
	return port(l)
}

func (w *world) startTLS() int {
	l := tls.NewListener(w.listen(), &tls.Config{
		NextProtos: []string{"acme-tls/1"},
		GetCertificate: func(h *tls.ClientHelloInfo) (*tls.Certificate, error) {
			protocol := ""
			if slices.Equal(h.SupportedProtos, []string{"acme-tls/1"}) {
				protocol = "acme-tls/1"
			}
			if w.brokenTLS.Load() {
				return nil, errors.New("broken")
			}
			a, err := w.leader.Load().Certificate(h.Context(), h.ServerName, protocol)
			if err != nil {
				return nil, err
			}
			c, err := tls.X509KeyPair([]byte(a.Chain), []byte(a.Key.Reveal()))
			w.overTLS.Add(1)
			return &c, err
		},
	})
	s := &http.Server{Handler: http.NotFoundHandler(), TLSNextProto: map[string]func(*http.Server, *tls.Conn, http.Handler){
		"acme-tls/1": func(*http.Server, *tls.Conn, http.Handler) {},
	}}
	go func() { _ = s.Serve(l) }()
	w.t.Cleanup(func() { _ = s.Close() })
	return port(l)
}

// startDNS starts a DNS server that resolves every name to 127.0.0.1.
func (w *world) startDNS() string {
	l := w.listen()
	s := &dns.Server{Listener: l, Handler: dns.HandlerFunc(func(rw dns.ResponseWriter, q *dns.Msg) {
		m := new(dns.Msg)
		m.SetReply(q)
		if h := q.Question[0]; h.Qtype == dns.TypeA {
			m.Answer = append(m.Answer, &dns.A{Hdr: dns.RR_Header{Name: h.Name, Rrtype: dns.TypeA, Class: dns.ClassINET}, A: net.IPv4(127, 0, 0, 1)})
		}
		if lookUp := w.lookUpTXT.Load(); lookUp != nil && q.Question[0].Qtype == dns.TypeTXT {
			m.Answer = (*lookUp)(q.Question[0].Name)
		}
		_ = rw.WriteMsg(m)
	})}
	go func() { _ = s.ActivateAndServe() }()
	w.t.Cleanup(func() { _ = s.Shutdown() })
	return l.Addr().String()
}

func (w *world) startPebble(binary string, plain, secure int, resolver string) *url.URL {
	w.t.Helper()
	dir := w.t.TempDir()
	root, err := newRoot(time.Now())
	if err != nil {
		w.t.Fatal(err)
	}
	leaf, err := newLeaf(root, "127.0.0.1", time.Now())
	if err != nil {
		w.t.Fatal(err)
	}
	free := w.listen()
	address := free.Addr().String()
	_ = free.Close()
	config, err := json.Marshal(map[string]any{"pebble": map[string]any{
		"listenAddress": address, "httpPort": plain, "tlsPort": secure,
		"certificate": dir + "/cert.pem", "privateKey": dir + "/key.pem",
		"domainBlocklist": []string{"blocked.test"}, "keyAlgorithm": "ecdsa",
		"retryAfter": map[string]int{"authz": 1, "order": 1},
	}})
	if err != nil {
		w.t.Fatal(err)
	}
	for name, data := range map[string][]byte{"cert.pem": leaf.chainPEM(), "key.pem": leaf.keyPEM, "config.json": config} {
		if err := os.WriteFile(filepath.Join(dir, name), data, 0o600); err != nil {
			w.t.Fatal(err)
		}
	}
	cmd := exec.Command(binary, "-config", dir+"/config.json", "-dnsserver", resolver)
	cmd.Env = append(os.Environ(), "PEBBLE_VA_NOSLEEP=1", "PEBBLE_WFE_NONCEREJECT=0", "PEBBLE_AUTHZREUSE=0")
	log, err := os.Create(dir + "/log")
	if err != nil {
		w.t.Fatal(err)
	}
	cmd.Stdout, cmd.Stderr = log, log
	if err := cmd.Start(); err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		if text, err := os.ReadFile(dir + "/log"); err == nil && w.t.Failed() {
			w.t.Logf("the authority's log:\n%s", text)
		}
	})
	w.wait("the authority to start", func() bool {
		c, err := net.Dial("tcp", address)
		if err == nil {
			_ = c.Close()
		}
		return err == nil
	})
	return &url.URL{Scheme: "https", Host: address}
}

// lead starts the certificate manager of a new leader in the same cluster. It returns the manager and a
// function that ends the leadership.
func (w *world) lead(wanted map[string]Wanted, change func(*Manager)) (*Manager, func()) {
	m := New(Config{
		Store: w.store, Wanted: func() map[string]Wanted { return wanted },
		Settings: func() Settings { return w.settings }, Log: zaptest.NewLogger(w.t),
	})
	m.pauses = []time.Duration{time.Millisecond, 10 * time.Millisecond, time.Hour}
	m.general = m.pauses
	if change != nil {
		change(m)
	}
	w.leader.Store(m)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = m.Run(ctx)
	}()
	stop := func() { cancel(); <-done }
	w.t.Cleanup(stop)
	return m, stop
}

func (w *world) wait(what string, ok func() bool) {
	w.t.Helper()
	for end := time.Now().Add(2 * time.Minute); !ok(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			w.t.Fatalf("waited in vain for %s", what)
		}
	}
}

// status returns the certificate status of a domain.
func status(t *testing.T, m *Manager, name string) Status {
	t.Helper()
	for _, s := range m.Status() {
		if s.Name == name {
			return s
		}
	}
	t.Fatalf("no status of %s", name)
	return Status{}
}
