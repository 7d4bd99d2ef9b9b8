package ca

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

// office is a mock of the managers. It either signs certificate requests or fails them.
type office struct {
	t       *testing.T
	mu      sync.Mutex // mu guards the fields that a test changes while the certificate renewer is running.
	root    *Root
	next    *Root // If set, this new root CA signs the certificates.
	life    time.Duration
	role    Role
	err     error // The error to return for a renewal that is authenticated with the node's certificate.
	proof   error // The error to return for a renewal that is authenticated by proving ownership of the node's key.
	renewed int
	proven  int
	own     func() (*api.Cluster, error) // Returns the cluster state when the node under test is a manager.
}

func newOffice(t *testing.T) *office {
	return &office{t: t, root: newRoot(t, "c1"), life: 90 * day, role: RoleWorker}
}

func (o *office) set(change func()) {
	o.mu.Lock()
	defer o.mu.Unlock()
	change()
}

func (o *office) count(n *int) int {
	o.mu.Lock()
	defer o.mu.Unlock()
	return *n
}

func (o *office) sign(request []byte) (Bundle, error) {
	who := Identity{NodeID: "n1", Role: o.role, ClusterID: "c1"}
	signer := o.root
	if o.next != nil {
		signer = o.next
	}
	cert, err := signer.Sign(request, who, o.life, time.Now())
	return Bundle{CAPEM: o.trust().Roots, CertPEM: cert}, err
}

func (o *office) trust() *api.Trust {
	t := &api.Trust{Roots: o.root.CertPEM(), Issuer: o.root.CertPEM(), Validity: o.life}
	if o.next != nil {
		t.Roots, t.Issuer = slices.Concat(o.root.CertPEM(), o.next.CertPEM()), o.next.CertPEM()
	}
	return t
}

// renewer returns a Renewer for a node that has just joined.
func (o *office) renewer() *Renewer {
	o.t.Helper()
	csr, key, err := NewRequest()
	if err != nil {
		o.t.Fatal(err)
	}
	b, err := o.sign(csr)
	if err != nil {
		o.t.Fatal(err)
	}
	b.KeyPEM = secret.NewBytes(key)
	creds, err := NewCredentials(b)
	if err != nil {
		o.t.Fatal(err)
	}
	answer := func(count *int, refusal *error) func(context.Context, []byte) (Bundle, error) {
		return func(_ context.Context, request []byte) (Bundle, error) {
			o.mu.Lock()
			defer o.mu.Unlock()
			if *count++; *refusal != nil {
				return Bundle{}, *refusal
			}
			return o.sign(request)
		}
	}
	k := NewRenewer(RenewerConfig{
		Dir: o.t.TempDir(), Credentials: creds, Own: o.own, Log: zap.NewNop(),
		Renew: answer(&o.renewed, &o.err), Prove: answer(&o.proven, &o.proof),
	})
	k.Set(o.trust())
	return k
}

// life runs a test with simulated time, while a certificate renewer runs in the background.
func life(t *testing.T, test func(t *testing.T, o *office, k *Renewer)) {
	synctest.Test(t, func(t *testing.T) {
		o := newOffice(t)
		k := o.renewer()
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { ended <- k.Run(ctx) }()
		defer func() {
			cancel()
			if err := <-ended; !errors.Is(err, context.Canceled) {
				t.Error(err)
			}
		}()
		synctest.Wait()
		test(t, o, k)
	})
}

// day is the length of a day in these tests. It is shortened because the certificate renewer checks the clock
// every minute and the test certificates are valid for 90 days.
const day = 20 * time.Minute

// pass advances the simulated time.
func pass(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

func TestRenewerRenewsInTime(t *testing.T) {
	life(t, func(t *testing.T, o *office, k *Renewer) {
		for range 5 {
			before := o.count(&o.renewed)
			pass(44 * day)
			if o.count(&o.renewed) != before {
				t.Fatal("renewed before half of its life")
			}
			pass(29 * day)
			if o.count(&o.renewed) != before+1 || time.Until(k.creds.Expiry()) < 60*day {
				t.Fatalf("%d renewals, expires %s", o.count(&o.renewed), k.creds.Expiry())
			}
			// Switch to a new root CA so that each iteration starts with a new certificate.
			next := newRoot(t, "c1")
			o.set(func() { o.root, o.next = next, nil })
			before = o.count(&o.renewed)
			// The root CA rotation is complete. The node's certificate matches no trusted root, so the node
			// renews it and receives the new roots with the new certificate.
			k.Set(o.trust())
			synctest.Wait()
			if o.count(&o.renewed) != before+1 || !k.creds.Trusts(next.Cert) {
				t.Fatal("did not follow to another root")
			}
		}
		if o.count(&o.proven) != 0 {
			t.Errorf("%d proofs, and nothing had expired", o.count(&o.proven))
		}
		// The credentials saved on disk must match the credentials in use.
		saved, err := Load(k.cfg.Dir, nil)
		if err != nil || !saved.Expiry().Equal(k.creds.Expiry()) {
			t.Errorf("%v, %v", saved, err)
		}
	})
}

func TestRenewerFollowsAShorterLife(t *testing.T) {
	life(t, func(t *testing.T, o *office, k *Renewer) {
		pass(10 * day)
		o.set(func() { o.life = time.Hour })
		k.Set(o.trust())
		synctest.Wait()
		if o.count(&o.renewed) != 1 || time.Until(k.creds.Expiry()) > time.Hour {
			t.Fatalf("%d renewals, expires in %s", o.count(&o.renewed), time.Until(k.creds.Expiry()))
		}
		pass(10 * time.Hour)
		if k.creds.Expired(time.Now()) || o.count(&o.renewed) < 11 {
			t.Errorf("%d renewals in ten hours", o.count(&o.renewed))
		}
	})
}

func TestRenewerRotates(t *testing.T) {
	life(t, func(t *testing.T, o *office, k *Renewer) {
		next := newRoot(t, "c1")
		trust := o.trust()
		trust.Roots = slices.Concat(trust.Roots, next.CertPEM())
		k.Set(trust)
		synctest.Wait()
		if !k.creds.Trusts(next.Cert) || o.count(&o.renewed) != 0 || k.creds.TLSInfo().TrustRoot != string(trust.Roots) {
			t.Fatalf("trusts %d roots after %d renewals", len(k.creds.Roots()), o.count(&o.renewed))
		}
		select {
		case <-k.changed:
		default:
			t.Error("the change was not told")
		}
		o.set(func() { o.next = next })
		k.Set(o.trust())
		synctest.Wait()
		if o.count(&o.renewed) != 1 || string(k.creds.TLSInfo().CertIssuerPublicKey) != string(next.Cert.RawSubjectPublicKeyInfo) {
			t.Fatal("has no certificate of the new root")
		}
		o.set(func() { o.root, o.next = next, nil })
		k.Set(o.trust())
		synctest.Wait()
		if o.count(&o.renewed) != 1 || len(k.creds.Roots()) != 1 || !k.creds.Trusts(next.Cert) {
			t.Fatalf("trusts %d roots after %d renewals", len(k.creds.Roots()), o.count(&o.renewed))
		}
	})
}

func TestRenewerTriesUntilItHears(t *testing.T) {
	life(t, func(t *testing.T, o *office, k *Renewer) {
		o.set(func() { o.err, o.proof = errdefs.ErrUnavailable, errdefs.ErrUnavailable })
		pass(80 * day)
		if o.count(&o.renewed) < 100 || o.count(&o.proven) != 0 {
			t.Fatalf("%d attempts, %d proofs", o.count(&o.renewed), o.count(&o.proven))
		}
		pass(20 * day)
		if !k.creds.Expired(time.Now()) || o.count(&o.proven) == 0 {
			t.Fatalf("%d proofs", o.count(&o.proven))
		}
		o.set(func() { o.proof = nil })
		pass(2 * maxRenewPause)
		if k.creds.Expired(time.Now()) {
			t.Error("still expired, and managers answer proofs")
		}
	})
}

// TestRenewerAsksTheOtherWayToo checks that the certificate renewer falls back to proving ownership of its
// key when the managers reject its certificate. The clocks of the node and the managers can disagree on
// whether a certificate has expired.
func TestRenewerAsksTheOtherWayToo(t *testing.T) {
	life(t, func(t *testing.T, o *office, k *Renewer) {
		o.set(func() { o.err = errdefs.ErrUnauthenticated.WithMessage("expired, says the manager") })
		pass(75 * day)
		if o.count(&o.proven) != 1 || time.Until(k.creds.Expiry()) < 60*day {
			t.Errorf("%d proofs", o.count(&o.proven))
		}
	})
}

// TestRenewerLeavesRolesAlone checks that the certificate renewer does not start using a certificate for a
// different node role. The node must change its role first.
func TestRenewerLeavesRolesAlone(t *testing.T) {
	life(t, func(t *testing.T, o *office, k *Renewer) {
		o.set(func() { o.role = RoleManager })
		pass(75 * day)
		if o.count(&o.renewed) == 0 || k.creds.Identity().Role != RoleWorker {
			t.Errorf("%d renewals, role %s", o.count(&o.renewed), k.creds.Identity().Role)
		}
	})
}

func TestAManagerSignsForItselfOnlyAtTheEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newOffice(t)
		o.role = RoleManager
		key, err := o.root.KeyPEM()
		if err != nil {
			t.Fatal(err)
		}
		asked := 0
		o.own = func() (*api.Cluster, error) {
			asked++
			return &api.Cluster{
				Spec:   swarm.Spec{CAConfig: swarm.CAConfig{NodeCertExpiry: o.life}},
				RootCA: api.RootCA{Cert: o.root.CertPEM(), Key: secret.NewBytes(key)},
			}, nil
		}
		o.err, o.proof = errdefs.ErrUnavailable, errdefs.ErrUnavailable
		k := o.renewer()
		<-time.After(80 * day)
		if _, err := k.step(t.Context()); err == nil || asked != 0 {
			t.Fatalf("signed before it had expired: %v", err)
		}
		<-time.After(20 * day)
		if _, err := k.step(t.Context()); err != nil || k.creds.Expired(time.Now()) {
			t.Fatalf("%v, expires %s", err, k.creds.Expiry())
		}
		// A manager that was demoted meanwhile needs a valid certificate to learn of that.
		o.role, o.proof = RoleWorker, nil
		<-time.After(100 * day)
		if _, err := k.step(t.Context()); err != nil || k.creds.Expired(time.Now()) {
			t.Fatalf("after a demotion: %v, expires %s", err, k.creds.Expiry())
		}
		o.proof = errdefs.ErrUnavailable
		// A manager cannot sign its own certificate with a root CA that the manager does not trust.
		o.root = newRoot(t, "c1")
		if key, err = o.root.KeyPEM(); err != nil {
			t.Fatal(err)
		}
		<-time.After(100 * day)
		if _, err := k.step(t.Context()); !errdefs.IsFailedPrecondition(err) {
			t.Fatalf("%v", err)
		}
	})
}
