package lb

import (
	"math"
	"net/netip"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// TestForeignCanary checks that a canary cannot take clients from another stack's service by naming that
// service before it exists.
func TestForeignCanary(t *testing.T) {
	next := &api.Endpoint{ServiceID: "next", ServiceName: "next", Canary: &api.Canary{Of: "a_b_web", Share: 50}}
	state := &api.NodeState{Endpoints: map[string]*api.Endpoint{"next": next, "web": {ServiceID: "web", ServiceName: "a_b_web", Stack: "a_b"}}}
	for _, c := range []struct {
		scope *api.Scope
		want  bool
	}{{nil, true}, {&api.Scope{Stack: "a_b"}, true}, {&api.Scope{Stack: "a"}, false}} {
		next.Scope = c.scope
		if got := canaries(state)["a_b_web"] != nil; got != c.want {
			t.Errorf("scope %+v: it gets clients: %v", c.scope, got)
		}
	}
}

func TestShared(t *testing.T) {
	addrs := func(n int, first byte) (out []netip.Addr) {
		for i := range n {
			out = append(out, netip.AddrFrom4([4]byte{10, first, byte(i >> 8), byte(i)}))
		}
		return out
	}
	for _, c := range []struct{ stable, canary, percent int }{
		{3, 1, 10}, {3, 1, 0}, {3, 1, 100}, {10, 1, 33}, {1, 1, 50}, {2, 3, 5}, {50, 5, 25}, {0, 2, 10}, {4, 0, 10}, {300, 3, 1},
	} {
		all := weightedBackends(addrs(c.stable, 1), addrs(c.canary, 2), c.percent)
		got := map[netip.Addr]int{}
		canary := 0
		for _, a := range all {
			got[a]++
			if a.As4()[1] == 2 {
				canary++
			}
		}
		want := float64(c.percent)
		switch {
		case c.stable == 0:
			want = 100
		case c.canary == 0:
			want = 0
		}
		if share := 100 * float64(canary) / float64(len(all)); math.Abs(share-want) > 2 {
			t.Errorf("%+v: the new version gets %.1f %%", c, share)
		}
		if len(all) > 2*maxSlots {
			t.Errorf("%+v: %d entries", c, len(all))
		}
	}
}
