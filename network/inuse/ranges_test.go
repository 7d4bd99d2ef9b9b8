package inuse

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func inUse(use api.RangeUse, prefix string) api.Range {
	return api.Range{Prefix: netip.MustParsePrefix(prefix), Use: use, Owner: string(use)}
}

func TestMerge(t *testing.T) {
	got := merge([]api.Range{
		inUse(api.RangeRoute, "10.0.0.0/24"), inUse(api.RangeLink, "10.0.0.1/24"), inUse(api.RangeContainers, "10.0.0.0/24"),
		inUse(api.RangeRoute, "0.0.0.0/1"), inUse(api.RangeRoute, "128.0.0.0/1"), inUse(api.RangeRoute, "10.0.0.0/8"),
		inUse(api.RangeLink, "127.0.0.1/8"), inUse(api.RangeLink, "169.254.3.4/16"), inUse(api.RangeLink, "fd00::1/64"),
		inUse(api.RangeLink, "fe80::1/64"), inUse(api.RangeRoute, "2000::/3"),
	}, maxRanges)
	if want := "[10.0.0.0/8 (route) 10.0.0.0/24 (containers) fd00::/64 (link)]"; fmt.Sprint(got) != want {
		t.Errorf("%v, want %s", got, want)
	}
}

// TestMergeCoversAll checks that the merged IP ranges cover every input range, however many there are, unless
// a host has more container networks than can be reported.
func TestMergeCoversAll(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var found []api.Range
		for range rapid.IntRange(0, 60).Draw(t, "ranges") {
			a := netip.AddrFrom4([4]byte{10, byte(rapid.IntRange(0, 63).Draw(t, "b")), rapid.Byte().Draw(t, "c"), rapid.Byte().Draw(t, "d")})
			use := rapid.SampledFrom([]api.RangeUse{api.RangeRoute, api.RangeLink, api.RangeContainers}).Draw(t, "use")
			found = append(found, inUse(use, netip.PrefixFrom(a, rapid.IntRange(16, 32).Draw(t, "length")).String()))
		}
		told := merge(found, 12)
		if len(told) > 12 {
			t.Fatalf("%d ranges", len(told))
		}
		for _, r := range found {
			if !slices.ContainsFunc(told, func(o api.Range) bool {
				return o.Prefix.Bits() <= r.Prefix.Bits() && o.Prefix.Contains(r.Prefix.Addr())
			}) {
				t.Fatalf("%s is not in %v", r, told)
			}
		}
	})
}

func TestConflicts(t *testing.T) {
	grows := &api.Network{Meta: api.Meta{ID: "a"}, Subnets: []api.Subnet{{Prefix: netip.MustParsePrefix("10.0.0.0/24")}}}
	grows.Spec.Name = "grows"
	s := &api.NodeState{
		AddrPools: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")},
		Networks:  map[string]*api.Network{"a": grows},
		Remotes:   map[string]*api.Remote{},
	}
	bridge := []api.Range{inUse(api.RangeContainers, "10.0.0.0/28")}
	if got := conflicts(s, bridge); len(got) != 0 {
		t.Errorf("without a task there: %v", got)
	}
	for i, addr := range []string{"10.0.0.3/24", "10.0.0.4/24", "10.0.0.99/24"} {
		s.Remotes[fmt.Sprint(i)] = &api.Remote{Networks: []api.Attachment{{NetworkID: "a", Addr: netip.MustParsePrefix(addr)}}}
	}
	if got := conflicts(s, bridge); len(got) != 1 || got[0].Tasks != 2 || !got[0].Evades || got[0].Network != "grows" {
		t.Errorf("%+v", got)
	}
	if got := conflicts(s, []api.Range{inUse(api.RangeRoute, "10.0.0.0/8"), inUse(api.RangePool, "10.0.0.0/16")}); len(got) != 0 {
		t.Errorf("a route to everything: %v", got)
	}
	if got := conflicts(s, []api.Range{inUse(api.RangeContainers, "10.0.0.0/8")}); len(got) != 1 || got[0].Evades {
		t.Errorf("nothing else is to be had: %+v", got)
	}
}
