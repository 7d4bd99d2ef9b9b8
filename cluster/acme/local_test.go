package acme

import (
	"context"
	"crypto/x509"
	"errors"
	"io/fs"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/caddyserver/certmagic"
	"go.uber.org/zap/zaptest"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

func newLocal(t *testing.T, s *store.Store, wanted map[string]Wanted) *Manager {
	return New(Config{
		Store: s, Wanted: func() map[string]Wanted { return wanted },
		Settings: func() Settings { return Settings{} }, Log: zaptest.NewLogger(t),
	})
}

// TestNameWithoutRoute checks that a certificate for a domain without a route does not chain to the root CA
// that users trust. This matters because any node can request a certificate for any domain.
func TestNameWithoutRoute(t *testing.T) {
	m := newLocal(t, store.New(), map[string]Wanted{"web.test": {}, "*.apps.test": {}})
	for name, vouched := range map[string]bool{"web.test": true, "a.apps.test": true, "bank.example": false, "a.b.apps.test": false} {
		a, err := m.Certificate(t.Context(), name, "")
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		p, err := parsePair([]byte(a.Chain + a.Key.Reveal()))
		if err != nil {
			t.Fatal(err)
		}
		if err := p.leaf().VerifyHostname(name); (err == nil) != vouched {
			t.Errorf("%s: %v, want vouched: %v", name, err, vouched)
		}
	}
}

// TestRoot checks that the first request for the root certificate creates the certificate, and that all
// concurrent callers get the same root.
func TestRoot(t *testing.T) {
	s := store.New()
	roots := make([]string, 8)
	var asked sync.WaitGroup
	for i := range roots {
		m := newLocal(t, s, nil)
		asked.Go(func() {
			var err error
			if roots[i], err = m.Root(t.Context()); err != nil {
				t.Error(err)
			}
		})
	}
	asked.Wait()
	if roots = slices.Compact(roots); len(roots) != 1 || !strings.Contains(roots[0], "BEGIN CERTIFICATE") || strings.Contains(roots[0], "KEY") {
		t.Errorf("%d roots: %s", len(roots), roots)
	}
}

// TestLocal checks that reserved domain names get certificates from the cluster's own CA, and that no ACME
// order is planned for these names. Clients that trust the cluster's root must accept the certificates, even
// after a leader change.
func TestLocal(t *testing.T) {
	s := store.New()
	names := []string{"web", "web.internal", "10.0.0.1", "2001:db8::1", "stack_web", "*.web.test", "public.dev"}
	wanted := map[string]Wanted{}
	for _, n := range names {
		wanted[n] = Wanted{Internal: n == "public.dev"}
	}
	first := newLocal(t, s, wanted)
	for _, m := range []*Manager{first, newLocal(t, s, wanted)} {
		if plans := m.due(); len(plans) != 0 {
			t.Fatalf("would order %v", plans)
		}
		wanted[anyName] = Wanted{} // This entry represents a route whose rule lists no domains.
		for _, name := range append(names, "pattern.test") {
			a, err := m.Certificate(t.Context(), name, "")
			if err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			p, err := parsePair([]byte(a.Chain + a.Key.Reveal()))
			if err != nil {
				t.Fatal(err)
			}
			roots := x509.NewCertPool()
			if pem, err := m.Root(t.Context()); err != nil || !roots.AppendCertsFromPEM([]byte(pem)) {
				t.Fatalf("no root: %v", err)
			}
			if _, err := p.leaf().Verify(x509.VerifyOptions{Roots: roots, DNSName: strings.Replace(name, "*", "x", 1)}); err != nil {
				t.Errorf("%s: %v", name, err)
			}
			if again, err := m.Certificate(t.Context(), name, ""); err != nil || again.Chain != a.Chain {
				t.Errorf("%s: another certificate at the second request, %v", name, err)
			}
		}
		for _, name := range []string{"a b", "a/b", strings.Repeat("a", 300)} {
			if _, err := m.Certificate(t.Context(), name, ""); err == nil {
				t.Errorf("a certificate for %q", name)
			}
		}
		if _, err := m.Certificate(t.Context(), "", ""); err != nil {
			t.Errorf("a client that sends no name: %v", err)
		}
		for _, s := range m.Status() {
			if s.Source != FromCluster || s.Problem != "" || !s.Next.IsZero() {
				t.Errorf("%+v", s)
			}
		}
	}
	before, _ := first.Certificate(t.Context(), "web", "")
	first.now = func() time.Time { return time.Now().Add(leafValidity * 4 / 5) }
	if after, err := first.Certificate(t.Context(), "web", ""); err != nil || after.Chain == before.Chain {
		t.Errorf("not renewed, %v", err)
	}
}

// TestUserSecret checks that the certificate in a route's secret is served while that certificate is valid.
// Otherwise a certificate from the cluster's own CA is served.
func TestUserSecret(t *testing.T) {
	s := store.New()
	m := newLocal(t, s, map[string]Wanted{"www.shoal.dev": {Secret: "tls"}})
	if st := status(t, m, "www.shoal.dev"); st.Source != FromCluster || !strings.Contains(st.Problem, "secret tls does not exist") {
		t.Errorf("%+v", st)
	}
	f := newFamily(t, time.Now().Add(-time.Minute))
	file := &api.File{Meta: api.Meta{ID: "x"}, Of: api.KindSecret, Number: 1}
	file.Spec.Name = "tls"
	pieces := file.Split([]byte(f.key + f.leaf + f.middle))
	if err := s.Update(t.Context(), func(tx *store.Tx) error { return errors.Join(tx.Put(pieces[0]), tx.Put(file)) }); err != nil {
		t.Fatal(err)
	}
	a, err := m.Certificate(t.Context(), "www.shoal.dev", "")
	if err != nil || a.Chain != f.leaf+f.middle || a.Key.Reveal() != f.key {
		t.Errorf("%+v, %v", a, err)
	}
	if st := status(t, m, "www.shoal.dev"); st.Source != FromSecret || st.Problem != "" || st.Until.IsZero() {
		t.Errorf("%+v", st)
	}
	patterns := newLocal(t, s, map[string]Wanted{"*": {Secret: "tls"}, "*.other.dev": {Internal: true}})
	for name, want := range map[string]bool{"www.shoal.dev": true, "x.shoal.dev": true, "": true, "x.y.dev": false, "x.other.dev": false} {
		a, err := patterns.Certificate(t.Context(), name, "")
		if err != nil || (a.Key.Reveal() == f.key) != want {
			t.Errorf("a route without a host, %q: user's certificate %v, %v", name, a.Key.Reveal() == f.key, err)
		}
	}
	if st := status(t, patterns, "*"); st.Source != FromSecret || st.Problem != "" {
		t.Errorf("%+v", st)
	}
	m.now = func() time.Time { return time.Now().Add(2 * time.Hour) }
	if st := status(t, m, "www.shoal.dev"); st.Source != FromCluster || !strings.Contains(st.Problem, "secret tls: the certificate expired") {
		t.Errorf("%+v", st)
	}
}

func TestRouteCannotNameAnInternalFile(t *testing.T) {
	s := store.New()
	f := newFamily(t, time.Now().Add(-time.Minute))
	if err := s.Update(t.Context(), func(tx *store.Tx) error { return put(tx, "own", []byte(f.key+f.leaf+f.middle)) }); err != nil {
		t.Fatal(err)
	}
	m := newLocal(t, s, map[string]Wanted{"www.shoal.dev": {Secret: Prefix + "own"}})
	if st := status(t, m, "www.shoal.dev"); st.Source != FromCluster || !strings.Contains(st.Problem, "secret acme/own does not exist") {
		t.Errorf("%+v", st)
	}
}

func TestStorage(t *testing.T) {
	ctx := t.Context()
	s := newLocal(t, store.New(), nil).storage
	for _, v := range []string{"old", strings.Repeat("new", 100000)} {
		if err := s.Store(ctx, "a/b/c", []byte(v)); err != nil {
			t.Fatal(err)
		}
		if got, err := s.Load(ctx, "a/b/c"); string(got) != v {
			t.Errorf("%d bytes, %v", len(got), err)
		}
	}
	if n := s.store.View().Chunks.Len(); n != 2 {
		t.Errorf("%d pieces of one value", n)
	}
	for _, key := range []string{"a/b/d", "a/e", "ab"} {
		if err := s.Store(ctx, key, nil); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct {
		recursive bool
		want      []string
	}{{true, []string{"a/b/c", "a/b/d", "a/e"}}, {false, []string{"a/b", "a/e"}}} {
		got, err := s.List(ctx, "a", c.recursive)
		slices.Sort(got)
		if err != nil || !slices.Equal(got, c.want) {
			t.Errorf("%v, %v", got, err)
		}
	}
	if info, err := s.Stat(ctx, "a/b/c"); err != nil || info.Size != 300000 || info.Modified.IsZero() {
		t.Errorf("%+v, %v", info, err)
	}
	if err := s.Delete(ctx, "a/b"); err != nil || s.Exists(ctx, "a/b/c") || !s.Exists(ctx, "a") || !s.Exists(ctx, "ab") {
		t.Errorf("deleted too much or too little, %v", err)
	}
	for _, err := range []error{second(s.Load(ctx, "a/b/c")), second(s.Stat(ctx, "a/b")), second(s.List(ctx, "x", true))} {
		if !errors.Is(err, fs.ErrNotExist) {
			t.Error(err)
		}
	}
	if err := s.Lock(ctx, "l"); err != nil {
		t.Fatal(err)
	}
	ended, cancel := context.WithCancel(ctx)
	cancel()
	if err := s.Lock(ended, "l"); !errors.Is(err, context.Canceled) {
		t.Errorf("locked twice: %v", err)
	}
	if err := errors.Join(s.Unlock(ctx, "l"), s.Lock(ctx, "l"), s.Unlock(ctx, "l")); err != nil {
		t.Error(err)
	}
}

func second[T any](_ T, err error) error { return err }

// TestSweep checks that a certificate which no route uses is kept until it expires, in case the route is added again.
func TestSweep(t *testing.T) {
	ctx := t.Context()
	m := newLocal(t, store.New(), map[string]Wanted{"kept.dev": {}})
	root, err := newRoot(time.Now())
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"kept.dev", "gone.dev"} {
		leaf, err := newLeaf(root, name, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		if err := m.storage.Store(ctx, certmagic.StorageKeys.SiteCert("ca", name), leaf.chainPEM()); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct {
		after time.Duration
		want  bool
	}{{leafValidity - time.Hour, true}, {leafValidity + time.Hour, false}} {
		m.now = func() time.Time { return time.Now().Add(c.after) }
		if err := m.removeExpired(ctx); err != nil {
			t.Fatal(err)
		}
		if m.storage.Exists(ctx, "certificates/ca/gone.dev") != c.want || !m.storage.Exists(ctx, "certificates/ca/kept.dev") {
			t.Errorf("after %s: gone.dev kept: %v", c.after, !c.want)
		}
	}
}
