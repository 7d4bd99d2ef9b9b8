package lb

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// dualState returns the state of node n1, whose ingress network has IPv6. The service "web" has one task on
// n1 and one on n2.
func dualState() *api.NodeState {
	s := small()
	s.Node.Features = []api.Feature{api.FeatureIPv6}
	s.Networks["ing"].IPv6 = netip.MustParsePrefix("fd00:1::/96")
	s.Endpoints = map[string]*api.Endpoint{"web": {
		ServiceID: "web", ServiceName: "web",
		Ports:    []api.Port{{Protocol: "tcp", Target: 80, Published: 8080}},
		Backends: []api.Backend{dualBackend("n1", 8), dualBackend("n2", 9)},
	}}
	return s
}

func dualBackend(node string, host int) api.Backend {
	at := attach("ing", fmt.Sprintf("10.0.0.%d/24", host))
	at.Dual = true
	return api.Backend{TaskID: fmt.Sprint("t", host), NodeID: node, Networks: []api.Attachment{at}}
}

func describePorts(t Table) string {
	var all []string
	for _, p := range t.Ports {
		how := "kernel"
		if p.ToIPv4 {
			how = "userspace"
		}
		all = append(all, fmt.Sprintf("%d %s %v", p.Published, how, p.Backends))
	}
	return strings.Join(all, "; ")
}

func TestIPv6Clients(t *testing.T) {
	ipv4Only := func(e *api.Endpoint, tasks ...int) {
		for _, i := range tasks {
			e.Backends[i].IPv4Only = []api.SocketPort{{Protocol: e.Ports[0].Protocol, Number: 80}}
		}
	}
	const both = "8080 userspace [10.0.0.8 10.0.0.9]"
	for _, c := range []struct {
		name   string
		change func(*api.NodeState, *api.Endpoint)
		cut    map[string]bool
		want   string
	}{
		{name: "all tasks accept IPv6", change: func(*api.NodeState, *api.Endpoint) {}, want: "8080 kernel [fd00:1::a00:8 fd00:1::a00:9]"},
		{name: "one task does", change: func(_ *api.NodeState, e *api.Endpoint) { ipv4Only(e, 0) }, want: "8080 kernel [fd00:1::a00:9]"},
		{name: "no task does", change: func(_ *api.NodeState, e *api.Endpoint) { ipv4Only(e, 0, 1) }, want: both},
		{name: "no tasks", change: func(_ *api.NodeState, e *api.Endpoint) { e.Backends = nil }, want: "8080 kernel []"},
		{
			name: "small MTU, with a task here", cut: map[string]bool{"ing": true}, want: "8080 kernel [fd00:1::a00:8]",
			change: func(*api.NodeState, *api.Endpoint) {},
		},
		{
			name: "small MTU, without a task here", cut: map[string]bool{"ing": true}, want: "8080 userspace [10.0.0.9]",
			change: func(_ *api.NodeState, e *api.Endpoint) { e.Backends = e.Backends[1:] },
		},
		{name: "only the canary does", want: both, change: func(s *api.NodeState, e *api.Endpoint) {
			ipv4Only(e, 0, 1)
			s.Endpoints["new"] = &api.Endpoint{ServiceID: "new", Canary: &api.Canary{Of: "web"}, Backends: []api.Backend{dualBackend("n2", 10)}}
		}},
		{name: "port 53 is left to the DNS server", want: "", change: func(_ *api.NodeState, e *api.Endpoint) {
			e.Ports[0].Published = 53
			ipv4Only(e, 0, 1)
		}},
		{name: "the ingress network has no IPv6", want: "", change: func(s *api.NodeState, e *api.Endpoint) {
			s.Networks["ing"].IPv6, s.Networks["ing"].FormerIPv6 = netip.Prefix{}, s.Networks["ing"].IPv6
			ipv4Only(e, 0, 1)
		}},
		{name: "host mode on a network without IPv6", want: "8080 userspace [10.0.1.8]", change: func(s *api.NodeState, e *api.Endpoint) {
			e.Backends = []api.Backend{{TaskID: "t1", NodeID: "n1", Ports: e.Ports, Networks: []api.Attachment{attach("web", "10.0.1.8/24")}}}
			e.Ports = nil
			s.Tasks = map[string]*api.Assignment{"t1": {}}
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := dualState()
			c.change(s, s.Endpoints["web"])
			if got := describePorts(CompileIPv6(s, nil, c.cut)); got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

func TestIPv6ClientsOfStandaloneContainers(t *testing.T) {
	port := func(n uint16) []api.Port { return []api.Port{{Protocol: "tcp", Target: 80, Published: n}} }
	containers := map[netip.Addr][]api.Port{
		netip.MustParseAddr("10.0.1.5"):        port(81),
		netip.MustParseAddr("10.0.2.5"):        port(82),
		netip.MustParseAddr("fd00:1::a00:205"): port(82),
	}
	got := describePorts(Table{}.withContainers(containers, ipv6Version(dualState(), nil)))
	if want := "81 userspace [10.0.1.5]; 82 kernel [fd00:1::a00:205]"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
