package lb

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// zoned returns the state of node n0, which is in the given zone. Service web prefers nearby tasks. web and
// next map the nodes that have a task of the service, or of its canary, to their zones.
func zoned(zone string, web, next map[string]string) *api.NodeState {
	s := &api.NodeState{
		Node:     &api.Node{Meta: api.Meta{ID: "n0"}},
		Networks: map[string]*api.Network{"ing": {Meta: api.Meta{ID: "ing"}}, "own": {Meta: api.Meta{ID: "own"}}},
		Peers:    map[string]api.Peer{},
		Endpoints: map[string]*api.Endpoint{
			"web": {
				ServiceID: "web", ServiceName: "web", Prefer: "node.labels.zone", HTTP: map[string]string{"shoal.http": "web.test"},
				Ports: []api.Port{{Protocol: "tcp", Target: 80, Published: 8080}},
				VIPs:  []api.VIP{{NetworkID: "own", Addr: netip.MustParseAddr("10.0.1.2")}},
			},
		},
	}
	s.Networks["ing"].Spec.Ingress = true
	s.Node.Spec.Labels = map[string]string{"zone": zone}
	if next != nil {
		s.Endpoints["next"] = &api.Endpoint{ServiceID: "next", ServiceName: "next", Prefer: "node.labels.zone", Canary: &api.Canary{Of: "web", Share: 50}}
	}
	for service, on := range map[string]map[string]string{"web": web, "next": next} {
		for node, zone := range on {
			last := 0 // the last byte of the IP addresses, taken from the node name: n1, n2, ...
			_, _ = fmt.Sscanf(node, "n%d", &last)
			if service == "next" {
				last += 100
			}
			s.Peers[node] = api.Peer{NodeID: node, DataPath: netip.AddrFrom4([4]byte{192, 0, 2, byte(last)})}
			e := s.Endpoints[service]
			e.Backends = append(e.Backends, api.Backend{TaskID: service + node, NodeID: node, Zone: zone, Networks: []api.Attachment{
				attach("ing", fmt.Sprintf("10.0.0.%d/24", last)), attach("own", fmt.Sprintf("10.0.1.%d/24", last)),
			}})
		}
	}
	return s
}

// chosen returns the last bytes of the IP addresses of the tasks behind a published port. It checks that the
// virtual IP and the HTTP route have the same tasks.
func chosen(t *testing.T, table Table) string {
	t.Helper()
	lasts := func(all []netip.Addr) string {
		var out []string
		for _, a := range all {
			out = append(out, fmt.Sprint(a.As4()[3]))
		}
		return strings.Join(out, " ")
	}
	port, vip := lasts(table.Ports[0].Backends), lasts(table.VIPs[0].Backends)
	var near []netip.Addr
	for _, b := range slices.Concat(table.HTTP[0].Backends, table.HTTP[0].New) {
		if !b.Far {
			near = append(near, b.Addr)
		}
	}
	slices.SortFunc(near, netip.Addr.Compare)
	if http := lasts(near); port != vip || port != http {
		t.Errorf("port %s, virtual address %s, HTTP %s", port, vip, http)
	}
	return port
}

func TestPrefer(t *testing.T) {
	web := map[string]string{"n1": "east", "n2": "east", "n3": "west", "n4": ""}
	for name, c := range map[string]struct {
		zone      string
		web, next map[string]string
		muted     []string
		want      string
	}{
		"its own zone":                   {zone: "east", web: web, want: "1 2"},
		"another":                        {zone: "west", web: web, want: "3"},
		"a zone without tasks":           {zone: "north", web: web, want: "1 2 3 4"},
		"a node without the label":       {zone: "", web: web, want: "1 2 3 4"},
		"one of the zone's is lost":      {zone: "east", web: web, muted: []string{"n1"}, want: "2"},
		"all of the zone's are lost":     {zone: "east", web: web, muted: []string{"n1", "n2"}, want: "3 4"},
		"the leader sends no values":     {zone: "east", web: map[string]string{"n1": "", "n2": ""}, want: "1 2"},
		"a new version in the zone":      {zone: "east", web: web, next: map[string]string{"n1": "east", "n2": "east", "n3": "west"}, want: "1 2 101 102"},
		"a new version in another":       {zone: "west", web: web, next: map[string]string{"n1": "east"}, want: "3 101"},
		"the present version in another": {zone: "west", web: map[string]string{"n1": "east"}, next: map[string]string{"n3": "west"}, want: "1 103"},
	} {
		t.Run(name, func(t *testing.T) {
			muted := map[string]bool{}
			for _, n := range c.muted {
				muted[n] = true
			}
			s := zoned(c.zone, c.web, c.next)
			if got := chosen(t, Compile(s, muted)); got != c.want {
				t.Errorf("clients go to %s, want %s", got, c.want)
			}
			if c.next != nil {
				return
			}
			var relayed []string // a relay must forward to the nodes of the same tasks
			for _, a := range CompileRelay(s, muted).Ports[0].Backends {
				relayed = append(relayed, fmt.Sprint(a.As4()[3]))
			}
			if got := strings.Join(relayed, " "); got != c.want {
				t.Errorf("a relay leads clients to %s, want %s", got, c.want)
			}
		})
	}
}

// TestPreferOnOneNetwork checks that a task only counts as a preferred backend on the networks that it is
// attached to.
func TestPreferOnOneNetwork(t *testing.T) {
	s := zoned("east", map[string]string{"n1": "east", "n2": "west"}, nil)
	for i, b := range s.Endpoints["web"].Backends {
		if b.Zone == "east" {
			s.Endpoints["web"].Backends[i].Networks = b.Networks[1:] // not on ingress
		}
	}
	table := Compile(s, nil)
	if port, vip := table.Ports[0].Backends, table.VIPs[0].Backends; fmt.Sprint(port, vip) != "[10.0.0.2] [10.0.1.1]" {
		t.Errorf("port %v, virtual address %v", port, vip)
	}
}

// TestNodeMoves checks that a node routes clients to different tasks when its zone label changes.
func TestNodeMoves(t *testing.T) {
	m := New(Compile)
	s := zoned("east", map[string]string{"n1": "east", "n2": "west"}, nil)
	s.Endpoints["web"].Prefer = "engine.labels.zone"
	for _, c := range []struct{ zone, want string }{{"east", "1"}, {"west", "2"}, {"", "1 2"}} {
		next := *s
		next.Node = &api.Node{Meta: s.Node.Meta, Description: swarm.NodeDescription{Engine: swarm.EngineDescription{Labels: map[string]string{"zone": c.zone}}}}
		if err := m.Set(context.Background(), &next); err != nil {
			t.Fatal(err)
		}
		if got := chosen(t, m.served[0].table); got != c.want {
			t.Errorf("in zone %q, clients go to %s, want %s", c.zone, got, c.want)
		}
	}
}
