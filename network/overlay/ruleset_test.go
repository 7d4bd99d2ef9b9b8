//go:build linux

package overlay

import (
	"strings"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest"
	"go.uber.org/zap/zaptest/observer"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/testenv"
	"github.com/shoal-cluster/shoal/network/netkit/nettest"
)

// TestGrowInPlace checks that when a network gains or loses a subnet, the nftables table is updated in place
// instead of being rebuilt, and that the kernel accepts the update.
func TestGrowInPlace(t *testing.T) {
	testenv.Need(t, nettest.Namespace)
	core, warnings := observer.New(zap.WarnLevel)
	o := New(zap.New(core))
	t.Cleanup(func() { _ = o.Clear(ctx) })
	for _, subnets := range [][]string{
		{"10.1.0.0/24"},
		{"10.1.0.0/24", "10.1.1.0/24"},
		{"10.1.0.0/24", "10.1.1.0/24", "10.1.3.0/24"},
		{"10.1.1.0/24"},
		{"10.1.0.0/24", "10.1.1.0/24"},
		{},
	} {
		if err := o.Set(ctx, state(network("a", false, subnets...), network("b", true, "10.2.0.0/16"))); err != nil {
			t.Fatal(err)
		}
		if differs, err := o.table.Differs(); differs != "" || err != nil {
			t.Errorf("with %v: %s, %v", subnets, differs, err)
		}
	}
	for _, w := range warnings.All() {
		t.Errorf("%s: %v", w.Message, w.ContextMap())
	}
}

// TestEngineClients checks that traffic from containers on the Docker engine's bridges is masqueraded with
// the node's IP address only for engine versions that would otherwise drop the replies. This must also hold
// after the engine's version changes.
func TestEngineClients(t *testing.T) {
	testenv.Need(t, nettest.Namespace)
	o := New(zaptest.NewLogger(t))
	t.Cleanup(func() { _ = o.Clear(ctx) })
	for _, c := range []struct {
		version string
		hides   bool
	}{
		{"", true}, {"20.10.24+dfsg1", false}, {"28.0.0", true}, {"27.5.1", false}, {"29.1.3-rc.1", true}, {"dev", true},
	} {
		s := state(network("a", false, "10.1.0.0/24"))
		s.Node = &api.Node{DataPath: "192.0.2.1"}
		s.Node.Description.Engine.EngineVersion = c.version
		if err := o.Set(ctx, s); err != nil {
			t.Fatal(err)
		}
		if has := strings.Contains(run(t, "nft list table ip "+tableName), "chain engine_clients"); has != c.hides {
			t.Errorf("engine %q: hidden: %v, want %v", c.version, has, c.hides)
		}
	}
}
