package acme

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mholt/acmez/v3/acme"
)

// clock is a test clock that can run ahead of the certificate authority's clock.
type clock struct{ ahead atomic.Int64 }

func (c *clock) now() time.Time          { return time.Now().Add(time.Duration(c.ahead.Load())) }
func (c *clock) advance(d time.Duration) { c.ahead.Add(int64(d)) }
func (c *clock) of(changed chan struct{}) func(*Manager) {
	return func(m *Manager) { m.now, m.cfg.Changed = c.now, changed }
}

// misdirect simulates that every domain points to a different server, so that ACME challenges fail.
func (w *world) misdirect() {
	notFound := http.HandlerFunc(http.NotFound)
	w.plain.Store(&notFound)
	w.brokenTLS.Store(true)
}

// TestFailuresAreCounted checks that a new leader or a restarted daemon continues the previous leader's
// backoff after failed certificate orders.
func TestFailuresAreCounted(t *testing.T) {
	w := newWorld(t)
	w.misdirect()
	var c clock
	changed := make(chan struct{})
	wanted := map[string]Wanted{"a.test": {Request: "1"}}
	m, stop := w.lead(wanted, c.of(changed))
	w.wait("three failures", func() bool { return w.orders.Load() == 3 && time.Until(status(t, m, "a.test").Next) > 30*time.Minute })
	for range 3 {
		stop()
		m, stop = w.lead(wanted, c.of(changed))
		changed <- struct{}{}
		changed <- struct{}{} // After the second send, Manager.Run has planned certificate orders twice.
	}
	s := status(t, m, "a.test")
	if n := w.orders.Load(); n != 3 || !strings.Contains(s.Problem, "a server outside this cluster") || !strings.Contains(s.Problem, "service update --force") {
		t.Errorf("%d orders, %+v", n, s)
	}
	stop()

	w.plain.Store(nil) // The user has fixed the problem and requests a retry.
	w.brokenTLS.Store(false)
	m, _ = w.lead(map[string]Wanted{"a.test": {Request: "2"}}, c.of(changed))
	c.advance(requestPause + time.Minute)
	changed <- struct{}{}
	certified(w, m, "a.test")
}

// TestInterruptedOrders checks that certificate orders are counted as attempts even if the leader stops
// during each order.
func TestInterruptedOrders(t *testing.T) {
	w := newWorld(t)
	asked := make(chan struct{})
	hang := http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		asked <- struct{}{}
		<-r.Context().Done()
	})
	w.front.Store(&hang)
	wanted := map[string]Wanted{"a.test": {}}
	for range 3 {
		_, stop := w.lead(wanted, nil)
		<-asked
		stop()
	}
	m, _ := w.lead(wanted, nil)
	w.wait("the record", func() bool { return time.Until(status(t, m, "a.test").Next) > 30*time.Minute })
}

// TestOldLeader covers the case where a leader running an earlier release obtained the certificate without
// updating the record of failed attempts. The next leader must not report the outdated failure.
func TestOldLeader(t *testing.T) {
	w := newWorld(t)
	m, stop := w.lead(map[string]Wanted{"a.test": {}}, nil)
	certified(w, m, "a.test")
	stop()
	m = New(m.cfg)
	m.begin(w.settings)
	m.record.Names["a.test"] = attempts{Failures: 9, Tried: time.Now().Add(-time.Hour), Next: time.Now().Add(24 * time.Hour), Problem: "old"}
	if err := m.saveRecord(t.Context()); err != nil {
		t.Fatal(err)
	}
	m, _ = w.lead(map[string]Wanted{"a.test": {}}, nil)
	w.wait("the record", func() bool { m.mu.Lock(); defer m.mu.Unlock(); return m.record.Settings != "" })
	if s := status(t, m, "a.test"); s.Problem != "" || s.Source != FromAuthority {
		t.Errorf("%+v", s)
	}
}

// TestPausedName covers the case where Let's Encrypt pauses issuance for a domain. The user must be told
// where to unpause the domain, and other domains must still get their certificates.
func TestPausedName(t *testing.T) {
	w := newWorld(t)
	front := http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/order-plz" || !strings.Contains(payloadOf(t, r), "paused.test") {
			w.pass.ServeHTTP(rw, r)
			return
		}
		rw.Header().Set("Content-Type", "application/problem+json")
		rw.WriteHeader(http.StatusTooManyRequests)
		_ = json.NewEncoder(rw).Encode(acme.Problem{
			Type:   acme.ProblemTypeRateLimited,
			Detail: "Your account is temporarily prevented from requesting certificates for paused.test and possibly others. Please visit: " + portal,
		})
	})
	w.front.Store(&front)
	m, _ := w.lead(map[string]Wanted{"paused.test": {}, "working.test": {}}, nil)
	w.wait("the pause", func() bool { return strings.Contains(status(t, m, "paused.test").Problem, "open this link: "+portal) })
	certified(w, m, "working.test")
}

// TestRevoked checks that a revoked certificate is replaced when the certificate authority (CA) reports the
// revocation, and that the CA is not polled constantly.
func TestRevoked(t *testing.T) {
	w := newWorld(t)
	var c clock
	changed := make(chan struct{})
	m, _ := w.lead(map[string]Wanted{"a.test": {}}, c.of(changed))
	first := certified(w, m, "a.test").leaf()
	plan := func() { changed <- struct{}{}; changed <- struct{}{} }
	plan()
	before := w.asks.Load()
	plan()
	c.advance(5 * time.Hour) // The certificate authority asks to be polled again after six hours.
	plan()
	if orders, asks := w.orders.Load(), w.asks.Load(); orders != 1 || before == 0 || asks != before {
		t.Errorf("%d orders, asked %d times, then %d times", orders, before, asks)
	}

	issuer := &authority{Settings: w.settings, storage: m.storage}
	client, done := issuer.client()
	defer done()
	account, err := issuer.account(t.Context(), client)
	if err != nil {
		t.Fatal(err)
	}
	if err := client.RevokeCertificate(t.Context(), account, first, account.PrivateKey, acme.ReasonKeyCompromise); err != nil {
		t.Fatal(err)
	}
	c.advance(2 * time.Hour)
	plan()
	w.wait("another certificate", func() bool { return !certified(w, m, "a.test").leaf().Equal(first) })
	plan()
	if orders, replaces := w.orders.Load(), w.replaces.Load(); orders != 2 || replaces != 1 {
		t.Errorf("%d orders, of which %d replace a certificate", orders, replaces)
	}
}

// TestNoRenewalInfo checks that a certificate authority without support for ACME renewal information is asked
// for that information only once.
func TestNoRenewalInfo(t *testing.T) {
	w := newWorld(t)
	front := http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/dir" {
			w.pass.ServeHTTP(rw, r)
			return
		}
		answer := httptest.NewRecorder()
		w.pass.ServeHTTP(answer, r)
		var urls map[string]any
		if err := json.Unmarshal(answer.Body.Bytes(), &urls); err != nil {
			t.Error(err)
		}
		delete(urls, "renewalInfo")
		rw.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(rw).Encode(urls)
	})
	w.front.Store(&front)
	changed := make(chan struct{})
	m, _ := w.lead(map[string]Wanted{"a.test": {}, "b.test": {}}, func(m *Manager) { m.cfg.Changed = changed })
	certified(w, m, "a.test")
	certified(w, m, "b.test")
	changed <- struct{}{}
	changed <- struct{}{}
	m.mu.Lock()
	defer m.mu.Unlock()
	if time.Until(m.renewalInfoPausedUntil) < time.Hour || w.asks.Load() != 0 {
		t.Errorf("silent for %s, asked %d times", time.Until(m.renewalInfoPausedUntil), w.asks.Load())
	}
}
