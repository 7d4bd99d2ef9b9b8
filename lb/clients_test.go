package lb

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestClients(t *testing.T) {
	port := func(protocol string, number uint16) []api.Port {
		return []api.Port{{Protocol: protocol, Target: 80, Published: number}}
	}
	state := &api.NodeState{Endpoints: map[string]*api.Endpoint{
		"s1": {ServiceName: "web", Ports: port("tcp", 80)},
		"s2": {ServiceName: "dns", Ports: port("udp", 53)},
		"s3": {ServiceName: "idle", Ports: port("tcp", 53)},
		"s4": {ServiceName: "asleep", Ports: port("tcp", 81)},
		"s5": {ServiceName: "shop"},
		"s6": {ServiceName: "web-next", Canary: &api.Canary{Of: "web"}},
		"s7": {ServiceName: "idle-next", Canary: &api.Canary{Of: "idle"}},
	}}
	got := clients(state, map[PortID]Traffic{{"tcp", 80}: {Opened: 1}, {"udp", 53}: {Opened: 7}, {"tcp", 53}: {Sent: 1}, {"tcp", 81}: {Refused: 1}}, map[string]bool{"s5": true, "gone": true})
	if want := []string{"s1", "s2", "s4", "s5", "s6"}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// TestReached checks that the leader may not remove any task of a service from a node's state while clients
// may be connected to that task.
func TestReached(t *testing.T) {
	web := &api.Endpoint{Backends: []api.Backend{{TaskID: "t1"}, {TaskID: "t2"}}}
	with := func(e *api.Endpoint, routes ...string) *api.NodeState {
		s := &api.NodeState{Endpoints: map[string]*api.Endpoint{}, Remotes: map[string]*api.Remote{}}
		if e != nil {
			s.Endpoints["web"] = e
		}
		for _, id := range routes {
			s.Remotes[id] = &api.Remote{TaskID: id}
		}
		return s
	}
	r := Reached{}
	for _, step := range []struct {
		name    string
		state   *api.NodeState
		counted []string
		want    int
	}{
		{"no clients", with(web, "t1", "t2"), nil, 0},
		{"clients", with(web, "t1", "t2"), []string{"web"}, 1},
		{"another port, or counters that begin again", with(web, "t1", "t2"), nil, 1},
		{"all tasks finish", with(&api.Endpoint{}, "t1", "t2"), []string{"web"}, 1},
		{"the service is removed", with(nil, "t1", "t2"), nil, 1},
		{"one task is left", with(nil, "t2"), nil, 1},
		{"no task is left", with(nil, "t3"), nil, 0},
	} {
		if got := r.Add(step.state, step.counted); len(got) != step.want {
			t.Errorf("%s: %v", step.name, got)
		}
	}
}

func TestConnected(t *testing.T) {
	task := func(node, addr string) *api.Endpoint {
		return &api.Endpoint{Backends: []api.Backend{{NodeID: node, Networks: []api.Attachment{{Addr: netip.MustParsePrefix(addr)}}}}}
	}
	s := &api.NodeState{Node: &api.Node{Meta: api.Meta{ID: "n1"}}, Endpoints: map[string]*api.Endpoint{
		"used": task("n2", "10.0.0.2/16"), "idle": task("n2", "10.0.0.3/16"), "here": task("n1", "10.0.0.4/16"),
	}}
	open := map[netip.Addr]bool{netip.MustParseAddr("10.0.0.2"): true, netip.MustParseAddr("10.0.0.4"): true}
	if got := Connected(s, open); !slices.Equal(got, []string{"used"}) {
		t.Errorf("%v", got)
	}
}
