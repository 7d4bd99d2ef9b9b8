package alert

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/acme"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
)

func (w *world) addLimited(l api.ReceiverLimits) error {
	spec := api.ReceiverSpec{Name: "team", Type: api.ReceiverWebhook, URL: secret.New("http://127.0.0.1:9"), ReceiverLimits: l}
	_, err := Add(w.T.Context(), w.Control, api.ReceiverRequest{NoTest: true, ReceiverSpec: spec})
	return err
}

// limitTo replaces the world's receiver with one that has limits.
func (w *world) limitTo(l api.ReceiverLimits) {
	w.T.Helper()
	if err := w.addLimited(l); err != nil {
		w.T.Fatal(err)
	}
	if err := Remove(w.T.Context(), w.Control, "webhook"); err != nil {
		w.T.Fatal(err)
	}
	time.Sleep(time.Second)
}

// createRouted creates the service web of a stack, with the domain STACK.example.com.
func (w *world) createRouted(stack string) *api.Service {
	return w.Create(controltest.Spec(stack+"_web", func(s *swarm.ServiceSpec) {
		s.Labels = map[string]string{api.StackLabel: stack, api.HTTPLabel: stack + ".example.com"}
	}))
}

func TestReceiverOfOneStack(t *testing.T) {
	inWorld(t, func(w *world) {
		w.limitTo(api.ReceiverLimits{Stacks: []string{"sho*"}})
		shop, blog := w.createRouted("shop"), w.createRouted("blog")
		w.task(blog, "b", swarm.TaskStatePending, 3, "restart waits")
		w.task(w.Create(controltest.Spec("shop")), "no stack", swarm.TaskStatePending, 3, "restart waits")
		w.node("a", down, active)
		w.expect(5 * time.Minute)
		w.task(shop, "s", swarm.TaskStatePending, 3, "restart waits")
		w.expect(time.Minute, "+crash-loop shop_web")
		w.set(func() {
			w.certificates = []acme.Status{{Name: "blog.example.com", Problem: "refused"}, {Name: "shop.example.com", Problem: "refused"}}
		})
		w.expect(time.Minute, "+certificate shop.example.com")
		w.Put(&api.Volume{Meta: api.Meta{ID: "v"}, Name: "shop_data", Home: "node1", Labels: map[string]string{api.StackLabel: "shop"}, FailedOverAt: time.Now()})
		w.expect(time.Minute, "+failover shop_data")

		w.node("a", ready, active)
		w.task(shop, "s", swarm.TaskStateRunning, 0, "")
		w.expect(2*time.Minute, "-crash-loop shop_web")
		list := Watcher{Control: w.Control, Disks: w.disks}.Alerts(w.T.Context())
		if list.Recorded || !slices.ContainsFunc(list.Past, func(r api.AlertRecord) bool { return r.Kind == kindNode }) {
			t.Errorf("the history has only what the limited receiver got: %+v", list)
		}
	})
}

func TestReceiverOfSomeKinds(t *testing.T) {
	inWorld(t, func(w *world) {
		w.limitTo(api.ReceiverLimits{Kinds: []string{"node*"}})
		w.task(w.createRouted("shop"), "s", swarm.TaskStatePending, 3, "restart waits")
		w.node("a", down, active)
		w.expect(5*time.Minute, "+node a")
	})
}

func TestInvalidLimits(t *testing.T) {
	inWorld(t, func(w *world) {
		for want, l := range map[string]api.ReceiverLimits{
			`--kind "crash": must be one of`: {Kinds: []string{"crash"}},
			`--stack "": must be`:            {Stacks: []string{""}},
			`--kind "disk": these alerts`:    {Stacks: []string{"shop"}, Kinds: []string{"disk"}},
			"at most 100 values":             {Stacks: slices.Repeat([]string{"shop"}, maxLimits+1)},
		} {
			if err := w.addLimited(l); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%+v: %v, want %s", l, err, want)
			}
		}
	})
}

func TestLimitsNeedUpgradedManagers(t *testing.T) {
	inWorld(t, func(w *world) {
		if err := w.Store.Update(t.Context(), func(tx *store.Tx) error { return tx.Delete(api.KindDataVersion, api.DataVersionID) }); err != nil {
			t.Fatal(err)
		}
		for isUpgraded, want := range map[bool]string{false: "needs cluster version 0.7", true: "converted their data"} {
			w.Upgraded("node1", isUpgraded)
			if err := w.addLimited(api.ReceiverLimits{Stacks: []string{"shop"}}); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want %s", err, want)
			}
		}
	})
}

// TestEveryKindCanBeSelected fails for a constant kindX that allKinds does not list.
func TestEveryKindCanBeSelected(t *testing.T) {
	paths, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	var declared []string
	for _, path := range paths {
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for node := range ast.Preorder(file) {
			if v, ok := node.(*ast.ValueSpec); ok && strings.HasPrefix(v.Names[0].Name, "kind") {
				declared = append(declared, strings.Trim(v.Values[0].(*ast.BasicLit).Value, `"`))
			}
		}
	}
	if slices.Sort(declared); !slices.Equal(declared, allKinds()) {
		t.Errorf("the kinds are %q, but allKinds has %q", declared, allKinds())
	}
}

func TestCertificateOnItsWayIsNoProblem(t *testing.T) {
	inWorld(t, func(w *world) {
		pending := acme.Status{Name: "a.example.com", Source: acme.FromCluster, Problem: "the certificate is being ordered", IsPending: true}
		failed := acme.Status{Name: "a.example.com", Source: acme.FromCluster, Problem: "refused"}
		w.set(func() { w.certificates = []acme.Status{pending} })
		w.expect(time.Hour)
		w.set(func() { w.certificates = []acme.Status{failed} })
		w.expect(time.Minute, "+certificate a.example.com")
		w.set(func() { w.certificates = []acme.Status{pending} }) // Another attempt does not resolve the alert.
		w.expect(time.Hour)
	})
}
