package acme

import (
	"context"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

func certified(w *world, m *Manager, name string) *pair {
	w.t.Helper()
	w.wait("the authority's certificate of "+name, func() bool {
		s := status(w.t, m, name)
		return s.Source == FromAuthority && s.Problem == ""
	})
	a, err := m.Certificate(w.t.Context(), name, "")
	if err != nil {
		w.t.Fatal(err)
	}
	p, err := parsePair([]byte(a.Chain + a.Key.Reveal()))
	if err != nil {
		w.t.Fatal(err)
	}
	if err := p.check(name, time.Now()); err != nil {
		w.t.Fatal(err)
	}
	if !strings.Contains(p.leaf().Issuer.CommonName, "Pebble") || len(p.chain) < 2 {
		w.t.Fatalf("issuer %q, chain of %d", p.leaf().Issuer, len(p.chain))
	}
	return p
}

// TestChallenges checks that a domain is validated with the HTTP challenge, and with the TLS challenge if a
// different server responds on the HTTP port.
func TestChallenges(t *testing.T) {
	w := newWorld(t)
	m, stop := w.lead(map[string]Wanted{"a.test": {}}, nil)
	certified(w, m, "a.test")
	if w.overPlain.Load() == 0 || w.overTLS.Load() != 0 {
		t.Errorf("%d challenges over HTTP, %d over TLS", w.overPlain.Load(), w.overTLS.Load())
	}
	stop()
	notFound := http.HandlerFunc(http.NotFound)
	w.plain.Store(&notFound)
	w.settings.Email = "admin@shoal.dev"
	m, _ = w.lead(map[string]Wanted{"a.test": {}, "B.test.": {}}, nil)
	certified(w, m, "b.test")
	if w.overTLS.Load() == 0 {
		t.Error("no challenge over TLS")
	}
	if n := w.accounts.Load(); n != 1 {
		t.Errorf("%d accounts were registered", n)
	}
	if a, err := m.Challenge(t.Context(), "b.test", "x"); a != "" || err != nil {
		t.Errorf("answer to an unknown token: %q, %v", a, err)
	}
	if _, err := m.Certificate(t.Context(), "b.test", "acme-tls/1"); err == nil {
		t.Error("a challenge's certificate without a challenge")
	}
}

func TestRenewal(t *testing.T) {
	w := newWorld(t)
	var ahead atomic.Int64
	changed := make(chan struct{})
	wanted := map[string]Wanted{"a.test": {}}
	m, _ := w.lead(wanted, func(m *Manager) {
		m.now = func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }
		m.cfg.Changed = changed
	})
	first := certified(w, m, "a.test").leaf()
	changed <- struct{}{}
	changed <- struct{}{} // After the second send, Manager.Run has planned certificate orders again.
	if n := w.orders.Load(); n != 1 {
		t.Fatalf("%d orders for one certificate", n)
	}
	ahead.Store(int64(first.NotAfter.Sub(first.NotBefore) * 4 / 5))
	changed <- struct{}{}
	w.wait("the renewal", func() bool { return !certified(w, m, "a.test").leaf().Equal(first) })
	if n := w.orders.Load(); n != 2 {
		t.Errorf("%d orders for one certificate and its renewal", n)
	}
}

// TestRefusal checks that a domain which the ACME certificate authority rejects gets a certificate from the
// cluster's own CA, and does not block certificates for other domains.
func TestRefusal(t *testing.T) {
	w := newWorld(t)
	m, _ := w.lead(map[string]Wanted{"blocked.test": {}, "good.test": {}}, nil)
	certified(w, m, "good.test")
	w.wait("the refusal", func() bool {
		return strings.Contains(status(t, m, "blocked.test").Problem, "refuses to issue a certificate for blocked.test")
	})
	s := status(t, m, "blocked.test")
	if s.Source != FromCluster || s.Next.IsZero() || s.Until.Before(time.Now()) || s.IsPending || !strings.Contains(s.Problem, "; next attempt ") {
		t.Errorf("%+v", s)
	}
	w.wait("the stored refusal", func() bool {
		problems := OrderProblems(w.store, w.settings, m.cfg.Wanted)
		return len(problems) == 1 && strings.Contains(problems["blocked.test"], "; next attempt ")
	})
	m.mu.Lock()
	m.record.General.Problem = "the certificate authority is down"
	m.mu.Unlock()
	if s := status(t, m, "good.test"); s.Problem != "" {
		t.Errorf("a certificate that needs no renewal has the problem %q", s.Problem)
	}
	a, err := m.Certificate(t.Context(), "blocked.test", "")
	if err != nil || a.Again != againSoon || checkSecret([]byte(a.Key.Reveal()+a.Chain), "blocked.test", time.Now()) != nil {
		t.Errorf("%+v, %v", a, err)
	}
}

// TestRateLimit checks that after a rate limit error, no certificate is ordered until the certificate
// authority allows orders again. The ACME client caches the directory, so the first rejected request can also
// be the request for a nonce.
func TestRateLimit(t *testing.T) {
	for _, cached := range []bool{false, true} {
		w := newWorld(t)
		refuse := http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
			if cached && r.Method == http.MethodGet {
				w.pass.ServeHTTP(rw, r)
				return
			}
			rw.Header().Set("Content-Type", "application/problem+json")
			rw.Header().Set("Retry-After", "7200")
			rw.WriteHeader(http.StatusTooManyRequests)
			_, _ = rw.Write([]byte(`{"type":"urn:ietf:params:acme:error:rateLimited","detail":"too many"}`))
		})
		w.front.Store(&refuse)
		start := time.Now()
		m, _ := w.lead(map[string]Wanted{"a.test": {}}, nil)
		w.wait("the refusal", func() bool { return strings.Contains(status(t, m, "a.test").Problem, "rate limit was reached") })
		if next := status(t, m, "a.test").Next; next.Before(start.Add(2 * time.Hour)) {
			t.Errorf("asks again after %s", next.Sub(start))
		}
	}
}

// TestAway checks that certificate orders resume when an unreachable certificate authority becomes reachable again.
func TestAway(t *testing.T) {
	w := newWorld(t)
	broken := http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
	w.front.Store(&broken)
	m, _ := w.lead(map[string]Wanted{"a.test": {}}, func(m *Manager) { m.general = []time.Duration{100 * time.Millisecond} })
	w.wait("the failure", func() bool {
		return strings.Contains(status(t, m, "a.test").Problem, "check that the managers can reach it")
	})
	if s := status(t, m, "a.test"); s.Source != FromCluster {
		t.Errorf("%+v", s)
	}
	w.front.Store(nil)
	certified(w, m, "a.test")
}

// TestNewSettings checks that a user who corrects the ACME settings does not have to wait for the current
// backoff to end.
func TestNewSettings(t *testing.T) {
	w := newWorld(t)
	var settings atomic.Pointer[Settings]
	settings.Store(&Settings{Directory: "none", Root: w.settings.Root})
	changed := make(chan struct{}, 1)
	m, _ := w.lead(map[string]Wanted{"a.test": {}}, func(m *Manager) {
		m.general = []time.Duration{time.Hour}
		m.cfg.Changed, m.cfg.Settings = changed, func() Settings { return *settings.Load() }
	})
	w.wait("the failure", func() bool {
		return strings.HasPrefix(status(t, m, "a.test").Problem, `invalid certificate authority "none": give the URL`)
	})
	settings.Store(&w.settings)
	changed <- struct{}{}
	certified(w, m, "a.test")
}

// TestLeaderChange stops the leader while the certificate authority is validating a domain. The second leader
// must order the certificate again with the same ACME account, and the third leader must not order anything.
func TestLeaderChange(t *testing.T) {
	w := newWorld(t)
	wanted := map[string]Wanted{"a.test": {}}
	asked, ended := make(chan struct{}), make(chan struct{})
	var once sync.Once
	hang := http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		once.Do(func() { close(asked) })
		<-ended
		http.NotFound(rw, r)
	})
	w.plain.Store(&hang)
	_, stop := w.lead(wanted, nil)
	select {
	case <-asked:
	case <-time.After(30 * time.Second):
		t.Fatal("the authority did not validate the name")
	}
	stop()
	w.plain.Store(nil)
	close(ended)

	m, stop := w.lead(wanted, nil)
	first := certified(w, m, "a.test").leaf()
	stop()
	orders := w.orders.Load()

	changed := make(chan struct{})
	m, _ = w.lead(wanted, func(m *Manager) { m.cfg.Changed = changed })
	changed <- struct{}{}
	changed <- struct{}{} // After the second send, Manager.Run has planned certificate orders twice.
	if !certified(w, m, "a.test").leaf().Equal(first) || w.orders.Load() != orders {
		t.Errorf("ordered %d times, then %d times", orders, w.orders.Load())
	}
	if n := w.accounts.Load(); n != 1 {
		t.Errorf("%d accounts were registered", n)
	}
}

func TestFirstOrderWaitsForTheProxies(t *testing.T) {
	w := newWorld(t)
	notListening := http.HandlerFunc(http.NotFound)
	w.plain.Store(&notListening)
	m, _ := w.lead(map[string]Wanted{"a.test": {}}, func(m *Manager) {
		m.cfg.AwaitProxies = func(context.Context) { w.plain.Store(nil) }
	})
	certified(w, m, "a.test")
	if w.overTLS.Load() > 0 {
		t.Error("the first order has failed")
	}
}
