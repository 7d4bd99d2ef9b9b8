package acme

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// catchUp applies the publisher's changes to a node's certificates, and returns how many it has received.
func catchUp(t *testing.T, p *Publisher, node api.TLSCertificates) (received int) {
	t.Helper()
	for more := true; more; {
		names := node.Fingerprints()
		changes, err := p.Changes(slices.Collect(maps.Keys(names)))
		if encoded, _ := json.Marshal(changes); err != nil || len(encoded) > 256<<10 {
			t.Fatalf("%d bytes, %v", len(encoded), err)
		}
		for _, fingerprint := range changes.Outdated {
			delete(node, names[fingerprint])
		}
		maps.Copy(node, changes.New)
		received += len(changes.New)
		more = changes.More
	}
	return received
}

func TestPublisher(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var wanted map[string]Wanted
		m := newLocal(t, store.New(), nil)
		m.cfg.Wanted = func() map[string]Wanted { return wanted }
		changed, version := make(chan struct{}), ""
		p := NewPublisher(m, changed, func(v string) { version = v })
		go func() { _ = p.Run(t.Context()) }()
		synctest.Wait()
		if _, err := p.Changes(nil); err == nil || version != "" {
			t.Fatal("certificates were published before the routes were known")
		}
		node := api.TLSCertificates{}
		expect := func(what string, want int) {
			t.Helper()
			synctest.Wait()
			if got := catchUp(t, p, node); got != want || node.Version() != version {
				t.Errorf("%s: received %d certificates, want %d; version %s, want %s", what, got, want, node.Version(), version)
			}
		}
		wanted = map[string]Wanted{}
		for i := range 400 {
			wanted[fmt.Sprintf("web%d.test", i)] = Wanted{}
		}
		changed <- struct{}{}
		expect("all routes and the default", 401)
		wanted = map[string]Wanted{"web1.test": {}, "*.apps.test": {}}
		changed <- struct{}{}
		expect("one new route", 1)
		time.Sleep(leafValidity * 5 / 6)
		expect("renewal", 3)
	})
}

func TestLocalWildcardDoesNotHideSecret(t *testing.T) {
	s := store.New()
	wanted := map[string]Wanted{"*.apps.test": {Secret: "tls"}}
	m := newLocal(t, s, wanted)
	own, err := m.localCertificate(t.Context(), "shop.apps.test")
	if err != nil {
		t.Fatal(err)
	}
	file := &api.File{Meta: api.Meta{ID: "x"}, Of: api.KindSecret, Number: 1}
	file.Spec.Name = "tls"
	chunks := file.Split(append(own.chainPEM(), own.keyPEM...))
	if err := s.Update(t.Context(), func(tx *store.Tx) error { return errors.Join(tx.Put(chunks[0]), tx.Put(file)) }); err != nil {
		t.Fatal(err)
	}
	if c, err := m.choose(wanted, "shop.apps.test"); c == nil {
		t.Fatalf("the secret is not used for its host: %v", err)
	}
	all, _, err := m.allCertificates(t.Context(), wanted)
	if _, isPublished := all["*.apps.test"]; err != nil || isPublished {
		t.Errorf("published: %t, %v", isPublished, err)
	}
}
