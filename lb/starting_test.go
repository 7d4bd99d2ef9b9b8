package lb

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestStartingTasksGetClientsOnlyWhileNoneIsReady(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*api.Endpoint)
		muted  map[string]bool
		want   string
	}{
		"another task is ready": {change: func(*api.Endpoint) {}, want: "[10.0.1.8 10.0.1.9]"},
		"none is ready":         {change: func(e *api.Endpoint) { e.Backends = nil }, want: "[10.0.1.20 10.0.1.21]"},
		"a node is unreachable": {change: func(e *api.Endpoint) { e.Backends = nil }, muted: map[string]bool{"n2": true}, want: "[10.0.1.20]"},
		"scales to zero":        {change: func(e *api.Endpoint) { e.Backends, e.Wake = nil, &api.Wake{} }, want: "[]"},
	} {
		state := small()
		e := state.Endpoints["front"]
		e.Starting = []api.StartingTask{
			{NodeID: "n1", Started: true, Networks: []api.Attachment{attach("web", "10.0.1.20/24")}},
			{NodeID: "n2", Started: true, Networks: []api.Attachment{attach("web", "10.0.1.21/24")}},
			{NodeID: "n1", Networks: []api.Attachment{attach("web", "10.0.1.22/24")}},
		}
		c.change(e)
		table := Compile(state, c.muted)
		i := slices.IndexFunc(table.VIPs, func(v VIP) bool { return v.Addr.String() == "10.0.1.2" })
		if got := fmt.Sprint(table.VIPs[i].Backends); got != c.want {
			t.Errorf("%s: the virtual IP leads to %s, want %s", name, got, c.want)
		}
		if own := netip.MustParseAddr("10.0.1.20"); !slices.Contains(table.Hairpins, Hairpin{own, own}) {
			t.Errorf("%s: a starting task cannot reach itself", name)
		}
	}
}
