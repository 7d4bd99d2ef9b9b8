package acme

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/shoal-cluster/shoal/cluster/acme/dns01"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/internal/test/bind"
)

const (
	apex       = "apps.shop.test"
	wildcard   = "*." + apex
	preview    = "pr-1." + apex
	delegation = "_acme-challenge.apps NS node\n"
	wrongKey   = "hmac-sha256:acme:d3Jvbmc="
)

// untilRenewal returns the time after which a certificate is due, and at least a sixth of its lifetime is left.
func untilRenewal(p *pair) time.Duration { return time.Until(p.leaf().NotAfter) * 4 / 5 }

// TestDNSMethods obtains and renews a wildcard and its apex, which have the same record, with each method.
func TestDNSMethods(t *testing.T) {
	for method, records := range map[api.DNSMethod]string{api.DNSDelegation: delegation, api.DNSUpdate: "", api.DNSCommand: ""} {
		t.Run(string(method), func(t *testing.T) {
			w := newDNSWorld(t, records)
			w.set(w.provider(method))
			m, stop := w.leadAt(0, wildcard, apex, preview)
			first := certified(w.world, m, wildcard)
			certified(w.world, m, apex)
			for _, host := range []string{preview, "any." + apex} {
				if a, err := m.Certificate(t.Context(), host, ""); err != nil || a.Chain != string(first.chainPEM()) {
					t.Errorf("%s does not get the wildcard: %v", host, err)
				}
			}
			if s := status(t, m, preview); s.Wildcard != wildcard || s.DNS != method || s.Next.IsZero() {
				t.Errorf("%+v", s)
			}
			if w.orders.Load() != 2 || w.overPlain.Load() != 0 {
				t.Errorf("%d orders and %d HTTP challenges, want 2 and 0", w.orders.Load(), w.overPlain.Load())
			}
			w.awaitNoRecord(apex)
			stop()

			m, _ = w.leadAt(untilRenewal(first), wildcard, preview)
			w.wait("the renewal", func() bool { return !certified(w.world, m, preview).leaf().Equal(first.leaf()) })
			if w.orders.Load() != 3 || w.replaces.Load() != 1 {
				t.Errorf("%d orders, of which %d are renewals; want 3 and 1", w.orders.Load(), w.replaces.Load())
			}
		})
	}
}

// TestSlowPropagation changes the leader while a secondary server does not have the record yet.
func TestSlowPropagation(t *testing.T) {
	w := newDNSWorld(t, "")
	w.startBIND(secondaryAddr, bind.Server{Primary: w.port(primaryAddr)})
	w.set(w.provider(api.DNSUpdate))
	const waiting = "_acme-challenge.apps.shop.test. has not propagated to ns2.shop.test (192.0.2.2)"
	m, stop := w.leadAt(0, wildcard, preview, "other.test")
	w.awaitProblem(m, preview, waiting)
	certified(w.world, m, "other.test") // The wait does not delay other names.
	w.wait("the stored problem", func() bool {
		return strings.Contains(OrderProblems(w.store, w.settings, m.cfg.Wanted)[wildcard], waiting)
	})
	stop()
	if left := w.ask(primaryAddr, dns01.RecordName(apex), dns.TypeTXT).Answer; len(left) != 1 || w.validated.Load() != 0 {
		t.Fatalf("the records are %v, and the CA has looked %d times", left, w.validated.Load())
	}

	m, _ = w.leadAt(0, wildcard, preview)
	w.propagateUntil("the certificate", func() bool { return status(t, m, preview).Source == FromAuthority })
	w.awaitNoRecord(apex)
	if problems := OrderProblems(w.store, w.settings, m.cfg.Wanted); len(problems) > 0 {
		t.Errorf("problems remain: %v", problems)
	}
}

// TestSplitHorizon gives the leader a resolver with an internal version of the zone, which never gets the record.
func TestSplitHorizon(t *testing.T) {
	w := newDNSWorld(t, "")
	w.startBIND(internalAddr, bind.Server{Records: "@ NS lan\nlan A 192.0.2.3"})
	w.ports.Store(systemResolver, w.port(internalAddr))
	p := w.provider(api.DNSUpdate)
	w.set(p)
	m, _ := w.leadAt(0, wildcard)
	w.awaitProblem(m, wildcard, "has not propagated to lan.shop.test")
	p.Timeout = time.Millisecond
	w.set(p) // This cancels the order in progress.
	w.awaitProblem(m, wildcard, `--resolver"; next attempt at`)
	if w.validated.Load() != 0 {
		t.Error("the CA was asked to validate a record that had not propagated")
	}
	p.Resolvers, p.Timeout = []string{primaryAddr}, 0
	w.set(p) // This ends the backoff.
	certified(w.world, m, wildcard)
	w.awaitNoRecord(apex)
}

// TestMissingDelegation checks that a wildcard without its NS record costs no order, opens no port, and does not keep
// hosts from getting their own certificates.
func TestMissingDelegation(t *testing.T) {
	w := newDNSWorld(t, "")
	p := w.provider(api.DNSDelegation)
	p.Domain = "public.shop.test"
	w.set(p)
	m, _ := w.leadAt(0, wildcard, preview, p.Domain)
	w.awaitProblem(m, wildcard, `add the record "_acme-challenge.apps.shop.test. NS HOST"`)
	certified(w.world, m, preview)
	certified(w.world, m, p.Domain)
	if w.orders.Load() != 2 || w.served.Load() != 0 {
		t.Errorf("%d orders, and the node has opened its port %d times; want 2 and 0", w.orders.Load(), w.served.Load())
	}
}

func TestBlockedDelegation(t *testing.T) {
	w := newDNSWorld(t, "_acme-challenge.apps CNAME apps.acme\nacme NS node")
	w.firewall.Store(true)
	m, _ := w.leadAt(0, wildcard)
	w.awaitProblem(m, wildcard, "port 53 through; the record leads to node.shop.test (192.0.2.9)")
	if w.orders.Load() != 0 {
		t.Error("a certificate was ordered although the node is unreachable")
	}
	w.firewall.Store(false)
	certified(w.world, m, wildcard)
}

func TestAliases(t *testing.T) {
	w := newDNSWorld(t, `
_acme-challenge.alias CNAME elsewhere
*.apps CNAME home.dynamic.test.
_acme-challenge.loop CNAME _acme-challenge.loop
_acme-challenge.odd CNAME a\;b`)
	w.set(w.provider(api.DNSUpdate))
	m, _ := w.leadAt(0, wildcard, "alias.shop.test", "loop.shop.test", "odd.shop.test")
	certified(w.world, m, "alias.shop.test")
	certified(w.world, m, wildcard)
	w.awaitProblem(m, "loop.shop.test", "cannot look up the record _acme-challenge.loop.shop.test.")
	w.awaitProblem(m, "odd.shop.test", "invalid target")
}

// TestBrokenProvider checks that a wrong key is reported, and does not stop a renewal that can use HTTP.
func TestBrokenProvider(t *testing.T) {
	w := newDNSWorld(t, "")
	m, stop := w.leadAt(0, apex)
	first := certified(w.world, m, apex)
	stop()
	p := w.provider(api.DNSUpdate)
	if err := m.TestProvider(t.Context(), p); err != nil {
		t.Error(err)
	}
	w.awaitNoRecord(p.Domain)
	p.Secret = secret.New(wrongKey)
	if err := m.TestProvider(t.Context(), p); err == nil || !strings.Contains(err.Error(), "rejects the TSIG key (BADSIG)") {
		t.Errorf("the test of a wrong key returns %v", err)
	}
	w.set(p)
	m, _ = w.leadAt(untilRenewal(first), apex, wildcard, preview)
	w.awaitProblem(m, preview, "rejects the TSIG key")
	w.wait("the renewal", func() bool { return !certified(w.world, m, apex).leaf().Equal(first.leaf()) })
}

// TestWildcardWithoutRoute checks --wildcard, and that hosts stay trusted when they lose their wildcard.
func TestWildcardWithoutRoute(t *testing.T) {
	w := newDNSWorld(t, "")
	p := w.provider(api.DNSUpdate)
	p.Domain, p.Wildcard = apex, true
	w.set(p)
	m, stop := w.leadAt(0, preview, "pr-2."+apex)
	shared := certified(w.world, m, preview)
	if !certified(w.world, m, "pr-2."+apex).leaf().Equal(shared.leaf()) || w.orders.Load() != 1 {
		t.Errorf("the previews have caused %d orders", w.orders.Load())
	}
	if a, err := m.Certificate(t.Context(), "unrouted."+apex, ""); err != nil || a.Chain == string(shared.chainPEM()) {
		t.Errorf("a name without a route gets the wildcard: %v", err)
	}
	stop()

	w.front.Store(new(http.HandlerFunc(http.NotFound)))
	p.Wildcard = false
	w.set(p)
	m, stop = w.leadAt(0, preview)
	if s := status(t, m, preview); s.Source != FromAuthority || s.Wildcard != wildcard {
		t.Errorf("before its own certificate, the host has %+v", s)
	}
	if _, ok := m.orderable(w.settings)[preview]; !ok {
		t.Error("the host does not get its own certificate")
	}
	stop()
}

// TestFailingWildcardRenewal checks that a host gets its own certificate before its wildcard expires.
func TestFailingWildcardRenewal(t *testing.T) {
	w := newDNSWorld(t, delegation)
	m, stop := w.leadAt(0, wildcard, preview)
	first := certified(w.world, m, preview)
	stop()
	w.firewall.Store(true)
	m, stop = w.leadAt(untilRenewal(first), wildcard, preview)
	w.awaitProblem(m, preview, "do not reach this cluster")
	if s := status(t, m, preview); s.Source != FromAuthority || w.orders.Load() != 1 {
		t.Errorf("after %d orders, the host has %+v", w.orders.Load(), s)
	}
	stop()
	m, _ = w.leadAt(time.Until(first.leaf().NotAfter)*9/10, wildcard, preview)
	w.wait("the host's own certificate", func() bool { return m.public(w.settings, preview) != nil })
}

func TestRecordInvisibleToCA(t *testing.T) {
	w := newDNSWorld(t, "")
	w.lookUpTXT.Store(nil)
	p := w.provider(api.DNSUpdate)
	p.NoCheck = true
	w.set(p)
	m, _ := w.leadAt(0, wildcard)
	w.awaitProblem(m, wildcard, "the certificate authority does not see the TXT record _acme-challenge.apps.shop.test.")
}
