package nettest

import (
	"testing"

	"github.com/shoal-cluster/shoal/network/netkit"
)

// typeBits is the number of bits that each field's type occupies in the type of a concatenated nftables set key.
const typeBits = 6

// NoRangesOverFields checks that no nftables set uses ranges with a key that concatenates several fields,
// because such sets require Linux 5.6.
func NoRangesOverFields(t *testing.T, r *netkit.Ruleset) {
	t.Helper()
	for _, s := range r.Sets {
		if s.Interval && s.Key.GetNFTMagic()>>typeBits != 0 {
			t.Errorf("set %s has ranges over several fields", s.Name)
		}
	}
	if len(r.Sets) == 0 {
		t.Error("the ruleset has no sets")
	}
}
