package acme

import (
	"slices"
	"testing"
	"time"

	"github.com/caddyserver/certmagic"
	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/acme/dns01"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// TestWildcardsAfterUpgrade checks that routes from before DNS challenges keep their certificates and raise no alert.
func TestWildcardsAfterUpgrade(t *testing.T) {
	const automatic, host, uploaded = "*.a.shoal.dev", "www.a.shoal.dev", "*.b.shoal.dev"
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	var settings Settings
	wanted := map[string]Wanted{automatic: {}, host: {}, uploaded: {Secret: "own"}}
	m := New(Config{
		Store: store.New(), Log: zap.NewNop(),
		Wanted: func() map[string]Wanted { return wanted }, Settings: func() Settings { return settings },
	})
	m.begin(settings)
	root, err := newRoot(time.Now())
	check(err)
	issued, err := newLeaf(root, host, time.Now())
	check(err)
	check(m.storage.Store(t.Context(), certmagic.StorageKeys.SiteCert(settings.key(), host), issued.chainPEM()))
	check(m.storage.Store(t.Context(), certmagic.StorageKeys.SitePrivateKey(settings.key(), host), issued.keyPEM))
	own, err := newLeaf(root, uploaded, time.Now())
	check(err)
	check(m.cfg.Store.Update(t.Context(), func(tx *store.Tx) error {
		f := &api.File{Meta: api.Meta{ID: api.NewID()}, Of: api.KindSecret}
		f.Spec.Annotations = swarm.Annotations{Name: "own"}
		for _, chunk := range f.Split(slices.Concat(own.chainPEM(), own.keyPEM)) {
			check(tx.Put(chunk))
		}
		return tx.Put(f)
	}))
	local, err := m.localCertificate(t.Context(), "any.a.shoal.dev")
	check(err)
	m.postpone(t.Context(), plan{name: automatic, provider: provider{version: defaultVersion}}, attempts{}, "no NS record")

	for name, want := range map[string]*pair{host: issued, "any.a.shoal.dev": local, "any.b.shoal.dev": own} {
		if got, err := m.Certificate(t.Context(), name, ""); err != nil || got.Chain != string(want.chainPEM()) {
			t.Errorf("%s does not keep its certificate: %v", name, err)
		}
	}
	orderable := m.orderable(settings)
	if _, isRenewed := orderable[host]; !isRenewed || len(orderable) != 2 {
		t.Errorf("the orders are %v, want %s and %s", orderable, host, automatic)
	}
	for _, s := range m.Status() {
		if s.NeedsSetup != (s.Name == automatic) || s.NeedsSetup != (s.Problem != "") {
			t.Errorf("unexpected status %+v", s)
		}
	}

	p := dns01.Provider{DNSProvider: api.DNSProvider{Domain: "shoal.dev", Method: api.DNSDelegation}}
	check(m.cfg.Store.Update(t.Context(), func(tx *store.Tx) error { return SetProvider(tx, p) }))
	if status(t, m, automatic).NeedsSetup {
		t.Error("a wildcard with a provider would raise no alert")
	}
	check(m.cfg.Store.Update(t.Context(), func(tx *store.Tx) error { return RemoveProvider(tx, p.Domain) }))
	check(m.storage.Store(t.Context(), certmagic.StorageKeys.SiteCert(settings.key(), automatic), []byte("no longer valid")))
	check(m.removeExpired(t.Context()))
	if status(t, m, automatic).NeedsSetup {
		t.Error("a wildcard that has lost its certificate would raise no alert")
	}
}
