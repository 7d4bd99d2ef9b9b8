package lb

import (
	"fmt"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// The filter of a virtual IP accepts every task, so only the rule for standbys leaves one out.
func TestStandby(t *testing.T) {
	for name, c := range map[string]struct {
		change func(replacement *api.Backend)
		muted  map[string]bool
		want   string
	}{
		"replacement serves":     {func(*api.Backend) {}, nil, "[10.0.0.2]"},
		"its node is lost":       {func(*api.Backend) {}, map[string]bool{"n2": true}, "[10.0.0.1]"},
		"it does not listen":     {func(b *api.Backend) { b.Listening = &api.Listening{Closed: []uint16{80}} }, nil, "[10.0.0.1 10.0.0.2]"},
		"it has no ports yet":    {func(b *api.Backend) { b.Listening = &api.Listening{NoPorts: true} }, nil, "[10.0.0.1]"},
		"no ports, another slot": {func(b *api.Backend) { b.Slot, b.Listening = 2, &api.Listening{NoPorts: true} }, nil, "[10.0.0.1]"},
		"no ports, no update":    {func(b *api.Backend) { b.Revision, b.Listening = 1, &api.Listening{NoPorts: true} }, nil, "[10.0.0.1 10.0.0.2]"},
		"another slot":           {func(b *api.Backend) { b.Slot = 2 }, nil, "[10.0.0.1 10.0.0.2]"},
		"a move, not an update":  {func(b *api.Backend) { b.Revision = 1 }, nil, "[10.0.0.1 10.0.0.2]"},
	} {
		state := zoned("", map[string]string{"n1": "", "n2": ""}, nil)
		e := state.Endpoints["web"]
		for i := range e.Backends {
			b := &e.Backends[i]
			b.Slot, b.Revision = 1, 1
			if b.NodeID == "n2" {
				b.Revision = 2
				c.change(b)
			}
		}
		n := entry{node: state.Node, muted: c.muted}
		if got := fmt.Sprint(n.backends(e, "ing", anyTask)); got != c.want {
			t.Errorf("%s: connections go to %s, want %s", name, got, c.want)
		}
	}
}

// The reverse proxy keeps a standby, to repeat a request that the replacement has refused.
func TestProxyKeepsAStandby(t *testing.T) {
	state := zoned("", map[string]string{"n1": "", "n2": ""}, nil)
	e := state.Endpoints["web"]
	for i := range e.Backends {
		b := &e.Backends[i]
		b.Slot, b.Revision = 1, map[string]uint64{"n1": 1, "n2": 2}[b.NodeID]
	}
	got := entry{node: state.Node}.httpBackends(e, "ing", anyTask)
	if len(got) != 2 || !got[0].Far || got[1].Far {
		t.Errorf("got %+v", got)
	}
}
