//go:build linux

package overlay

import (
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/shoal-cluster/shoal/internal/test/testenv"
	"github.com/shoal-cluster/shoal/network/netkit"
	"github.com/shoal-cluster/shoal/network/netkit/nettest"
)

// TestProblem checks that a node whose tunnel cannot start logs the problem once, and recovers automatically.
func TestProblem(t *testing.T) {
	testenv.Need(t, nettest.Namespace)
	other, err := net.ListenPacket("udp4", ":4789")
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	core, logged := observer.New(zap.WarnLevel)
	o := New(zap.New(core))
	t.Cleanup(func() { _ = o.Clear(ctx) })
	s := Compile(two)
	s.Tunnel = Tunnel{
		Local: netip.MustParseAddr("192.0.2.1"), Port: 4789,
		Peers: []Peer{{Addr: netip.MustParseAddr("192.0.2.2"), Mark: netkit.Mark(1), Zone: 1}},
	}
	if err := o.SetState(ctx, s); !IsUnusable(err) {
		t.Fatalf("got %v", err)
	}
	o.reconcile(ctx, false)
	o.reconcile(ctx, true)
	if got := o.Problem(); !strings.HasPrefix(got, ProblemPrefix) || !strings.Contains(got, "4789") {
		t.Errorf("problem: %q", got)
	}
	if logged.Len() != 1 {
		t.Errorf("want one line in the log: %v", logged.All())
	}
	<-o.ProblemChanged()
	_ = other.Close()
	o.reconcile(ctx, false)
	if got := o.Problem(); got != "" || len(o.ProblemChanged()) != 1 {
		t.Errorf("after the port is free: %q, %d signals", got, len(o.ProblemChanged()))
	}
}

// TestSampleRulesets checks that the kernel accepts the sample rulesets, and that they do reverse path
// lookups only in hooks where Linux 5.10 allows it.
func TestSampleRulesets(t *testing.T) {
	before := kernel(t)
	for _, f := range []netkit.Family{netkit.IPv4, netkit.IPv6} {
		if err := netkit.TryRulesets(f, SampleRulesets(f)); err != nil {
			t.Errorf("%s: %v", f, err)
		}
		for _, r := range SampleRulesets(f) {
			for _, chain := range lateReversePaths(r) {
				t.Errorf("%s: chain %s looks up the reverse path after the prerouting hook", f, chain)
			}
		}
	}
	if kernel(t) != before {
		t.Error("the host's own namespace has changed")
	}
}

// lateReversePaths returns the nftables chains that look up a route's interface and that can be reached from
// a hook other than prerouting.
func lateReversePaths(r *netkit.Ruleset) (found []string) {
	late := map[string]bool{}
	// iterate backwards, because each chain is listed after the chains that it jumps to
	for _, c := range slices.Backward(r.Chains) {
		if !late[c.Name] && (c.Hook == nil || *c.Hook == *nftables.ChainHookPrerouting) {
			continue
		}
		for _, rule := range c.Rules {
			for _, e := range rule.Exprs {
				if v, ok := e.(*expr.Verdict); ok {
					late[v.Chain] = true
				}
				if fib, ok := e.(*expr.Fib); ok && (fib.ResultOIF || fib.ResultOIFNAME) {
					found = append(found, c.Name)
				}
			}
		}
	}
	return found
}
