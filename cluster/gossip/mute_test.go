package gossip

import (
	"fmt"
	"slices"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// TestMuter checks that an unreachable node gets no new connections. After the node comes back, it gets
// connections again once the managers have marked it READY and that state has been applied.
func TestMuter(t *testing.T) {
	var told []string
	m := NewMuter(nil, func(id string, yes bool) { told = append(told, fmt.Sprint(id, " ", yes)) })
	muted := map[string]bool{}
	step := func(what string, r Reachability, want ...string) {
		t.Helper()
		told = nil
		m.update(muted, map[string]Member{"a": {NodeID: "a", Reachability: r}})
		if !slices.Equal(told, want) {
			t.Fatalf("%s: %v, want %v", what, told, want)
		}
	}
	state := func(down bool) { m.Set(&api.NodeState{Peers: map[string]api.Peer{"a": {Down: down}}}) }
	step("not examined yet", Unknown)
	step("alive for the first time, and maybe muted by the last run", Alive, "a false")
	step("as before", Alive)
	step("gone", Unreachable, "a true")
	state(true)
	step("back, and held for down", Alive)
	step("its daemon alone is down", DaemonDown)
	state(false)
	step("ready again", Alive, "a false")
	step("gone again", Unreachable, "a true")
	told = nil
	m.update(muted, nil)
	if !slices.Equal(told, []string{"a false"}) || len(muted) != 0 {
		t.Fatalf("after it was removed: %v, %v", told, muted)
	}
}

// TestMuterStaying checks that load balancer backends which stay assigned to a DOWN node get no new
// connections, even if the node's host still responds.
func TestMuterStaying(t *testing.T) {
	m, muted := NewMuter(nil, func(string, bool) {}), map[string]bool{}
	for _, c := range []struct{ down, stay, want bool }{{false, true, false}, {true, false, false}, {true, true, true}, {false, true, false}} {
		m.Set(&api.NodeState{
			Peers:     map[string]api.Peer{"a": {Down: c.down}},
			Endpoints: map[string]*api.Endpoint{"web": {Backends: []api.Backend{{NodeID: "a", Stay: c.stay}}}},
		})
		if m.update(muted, map[string]Member{"a": {NodeID: "a", Reachability: DaemonDown}}); muted["a"] != c.want {
			t.Errorf("%+v: muted is %t", c, muted["a"])
		}
	}
}
