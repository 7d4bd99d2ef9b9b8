//go:build linux

package nft

import (
	"testing"

	"github.com/shoal-cluster/shoal/lb"
	"github.com/shoal-cluster/shoal/network/netkit"
	"github.com/shoal-cluster/shoal/network/netkit/nettest"
)

// TestKernel418 checks that the ruleset uses no feature that kernels before 5.6 do not have.
func TestKernel418(t *testing.T) {
	nettest.NoRangesOverFields(t, ruleset(netkit.IPv4, lb.Table{}, nil))
}
