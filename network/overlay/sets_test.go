//go:build linux

package overlay

import (
	"testing"

	"github.com/shoal-cluster/shoal/network/netkit"
	"github.com/shoal-cluster/shoal/network/netkit/nettest"
)

// TestKernel418 checks that the rulesets use no nftables set features that kernels before 5.6 do not support.
func TestKernel418(t *testing.T) {
	for _, f := range []netkit.Family{netkit.IPv4, netkit.IPv6} {
		nettest.NoRangesOverFields(t, ruleset(State{Family: f}, []string{"br0"}))
		nettest.NoRangesOverFields(t, clientsRuleset(f, Restricted{}, nil))
	}
}
