package doctor

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// anywhere returns the diagnostic facts of a healthy manager behind NAT that has direct connections to the
// publicly reachable managers n2 and n3.
func anywhere() Facts {
	f := healthy()
	u := &Underlay{Underlay: api.Underlay{Pool: netip.MustParsePrefix("198.19.0.0/17"), Port: 2378}, Manager: true}
	u.Status.Local, u.Status.Seen = endpoints("192.168.1.11:2378"), endpoints("203.0.113.1:40000")
	u.Ranges = []api.Range{{Prefix: netip.MustParsePrefix("192.168.1.0/24"), Use: api.RangeLink, Owner: "interface eth0"}}
	for i := range f.Member.Peers {
		p, addr := &f.Member.Peers[i], netip.AddrFrom4([4]byte{198, 19, 0, byte(i + 2)})
		p.Addr, p.DataPath = addr.String()+":2377", addr.String()+":4789"
		u.Peers = append(u.Peers, UnderlayPeer{Name: p.Hostname, Addr: addr, Manager: true, Relay: true})
		u.Status.Paths = append(u.Status.Paths, api.Path{To: addr, Kind: api.PathDirect, Endpoint: endpoints(fmt.Sprintf("192.0.2.%d:2378", i+2))[0], RTT: 12 * time.Millisecond})
	}
	f.Member.Underlay = u
	return f
}

func endpoints(texts ...string) (all []netip.AddrPort) {
	for _, text := range texts {
		all = append(all, netip.MustParseAddrPort(text))
	}
	return all
}

func TestPaths(t *testing.T) {
	relayed := func(u *Underlay) {
		u.Status.Paths[1] = api.Path{To: u.Peers[1].Addr, Kind: api.PathRelay, Via: u.Peers[0].Addr, RTT: 30 * time.Millisecond}
	}
	cutOff := func(outer ...Outer) func(*Member, *Underlay) {
		return func(m *Member, u *Underlay) {
			for i := range outer {
				outer[i].Name, outer[i].Addr = "n2", "192.0.2.2:2377"
			}
			u.Status.Paths, u.Outer = nil, outer
			m.Raft.Leader, m.Peers[0].Leader, m.Peers[1].Leader = "", "", ""
			m.Peers[0].Outbound.TCP.Error, m.Peers[1].Outbound.TCP.Error = "no answer", "no answer"
		}
	}
	for name, c := range map[string]struct {
		change func(*Member, *Underlay)
		want   []string // expected prefixes of all warnings and failures
		todo   string   // text expected in the suggested fix of the first finding
	}{
		"healthy": {change: func(*Member, *Underlay) {}},
		"no process": {
			func(m *Member, u *Underlay) { cutOff()(m, u); u.Error = "connection refused" },
			[]string{"fail n1: the process that runs the WireGuard network does not answer"},
			"/dev/net/tun",
		},
		"UDP blocked": {
			func(_ *Member, u *Underlay) {
				u.Status.Paths[0].Kind, u.Status.Paths[1].Kind = api.PathTCP, api.PathTCP
			},
			[]string{"warn n1: UDP does not pass between this node and n2, n3"},
			"allow UDP 2378 inbound",
		},
		"symmetric NAT, one relay": {
			func(_ *Member, u *Underlay) {
				relayed(u)
				u.Manager, u.Status.Seen = false, endpoints("203.0.113.1:40000", "203.0.113.1:40001")
			},
			[]string{"warn n1: the NAT at 203.0.113.1 uses a different port for each peer, so packets to n3 go", "warn n1: n2 is the only relay"},
			"forward this host's UDP port",
		},
		"symmetric NAT without harm": {change: func(_ *Member, u *Underlay) { u.Status.Seen = endpoints("203.0.113.1:40000", "203.0.113.1:40001") }},
		"managers through one relay": {
			func(_ *Member, u *Underlay) { relayed(u) },
			[]string{"warn n1: this manager can reach manager n3 only with the help of the relay n2"},
			"shoal.relay=true",
		},
		"managers that one relay introduces": {
			func(_ *Member, u *Underlay) { u.Status.Paths[1].Endpoint = endpoints("203.0.113.2:50000")[0] },
			[]string{"warn n1: this manager can reach manager n3 only with the help of the relay n2"},
			"shoal.relay=true",
		},
		"managers in one LAN": {change: func(_ *Member, u *Underlay) { u.Status.Paths[1].Endpoint = endpoints("192.168.1.12:2378")[0] }},
		"narrow": {
			func(_ *Member, u *Underlay) { u.Status.Paths[0].Narrow = true },
			[]string{"warn n1: full-size packets do not reach n2,"},
			"MTU",
		},
		"loss": {
			func(_ *Member, u *Underlay) { u.Status.Paths[0].Loss = 0.2 },
			[]string{"warn n2: direct, 12ms, 20% loss"},
			"node ls --paths",
		},
		"pool": {
			func(_ *Member, u *Underlay) { u.Ranges[0].Prefix = netip.MustParsePrefix("198.18.0.0/15") },
			[]string{"warn 198.19.0.0/17: the nodes' WireGuard addresses overlap 198.18.0.0/15 of interface eth0"},
			"a different IP range",
		},
		"one peer is off": {
			func(m *Member, u *Underlay) {
				u.Status.Paths[1].Kind, m.Peers[1].Outbound.TCP.Error = api.PathNone, "no answer"
			},
			[]string{"fail n3: there is no working WireGuard path"},
			"node rm --force n3",
		},
		"removed, which one manager has not heard yet": {
			func(_ *Member, u *Underlay) {
				u.Status.Paths[1].Kind, u.Outer = api.PathNone, []Outer{{Name: "n3", Error: "refused", Code: api.ReasonNodeRemoved}}
			},
			[]string{"fail n1: "},
			"swarm leave",
		},
		"a site without managers": {
			func(_ *Member, u *Underlay) {
				u.Manager, u.Peers[0].Manager = false, false
				u.Status.Paths[1].Kind, u.Outer = api.PathNone, []Outer{{Name: "n3", Addr: "203.0.113.3:2377", Error: "no answer"}}
			},
			[]string{"fail n1: this node reaches no manager, and cannot connect to n3 at"},
			"make sure that this host is online",
		},
		"a firewall inside": {
			func(m *Member, _ *Underlay) { m.Peers[0].Outbound.Tun = silent },
			[]string{"fail n1 -> n2: UDP 198.19.0.2:4789"},
			"interface shoalnet",
		},
		"a peer that has not moved into the network": {
			func(m *Member, _ *Underlay) { m.Peers[0].Addr, m.Peers[0].Outbound.Tun = "10.0.0.2:2377", silent },
			[]string{"fail n1 -> n2: UDP"},
			"allow UDP 4789 inbound on n2",
		},
		"offline":        {cutOff(Outer{Error: "no answer"}), []string{"fail n1: this node reaches no other node, and cannot connect to n2 at 192.0.2.2:2377 either"}, "TCP 2377 and UDP 2378"},
		"nothing to try": {cutOff(), []string{"fail n1: this node reaches no other node"}, "do not remove any node"},
		"captive portal": {
			cutOff(Outer{Error: "no answer"}, Outer{Error: "not TLS", Foreign: true}),
			[]string{"fail n1: this node reaches no other node, and a server other than n2 answers at 192.0.2.2:2377: a captive portal"},
			"log in",
		},
		"slow manager": {
			cutOff(Outer{Error: "no answer"}, Outer{Error: "no answer", IsOpen: true}),
			[]string{"fail n1: this node reaches no other node; the port of n2 at 192.0.2.2:2377 is open"},
			"check the load",
		},
		"clock in 1970": {cutOff(Outer{Error: "not valid yet", OutOfDate: true}), []string{"fail n1: this node reaches no other node: according to this node's clock"}, "set the clock"},
		"clock behind":  {cutOff(Outer{Skew: 3 * time.Hour}), []string{"fail n1: this node reaches no other node, and this node's clock differs from the clock of n2 by 3 hours"}, "set the clock"},
		"only outside":  {cutOff(Outer{}), []string{"fail n1: this node reaches no other node, although n2 answers"}, `"shoal doctor" on n2`},
		"removed":       {cutOff(Outer{Error: "refused", Code: api.ReasonNodeRemoved}), []string{"fail n1: was removed from the cluster"}, "swarm leave"},
		"to be removed": {
			func(m *Member, _ *Underlay) { m.Nodes[2] = Node{Name: "n3", Down: true, Removal: now.Add(time.Hour)} },
			[]string{"warn n3: the node is Down, and will be removed in 60 minutes"},
			"--label-rm shoal.remove-after n3",
		},
		"not removed": {
			func(m *Member, _ *Underlay) {
				m.Nodes[2] = Node{Name: "n3", Down: true, Removal: now, Kept: "the node is the home node (primary) of volume v"}
			},
			[]string{"fail n3: the node is Down, but will not be removed automatically despite its label shoal.remove-after: the node is the home"},
			`"shoal node rm n3"`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := anywhere()
			c.change(f.Member, f.Member.Underlay)
			var got, todos []string
			for _, one := range Diagnose(f) {
				if one.Level != OK {
					got, todos = append(got, fmt.Sprintf("%s %s: %s", one.Level, one.Subject, one.Text)), append(todos, one.Todo)
				}
			}
			if len(got) != len(c.want) {
				t.Fatalf("got %q, want %q", got, c.want)
			}
			for i, want := range c.want {
				if !strings.HasPrefix(got[i], want) || !strings.Contains(todos[0], c.todo) {
					t.Errorf("got %q -> %q, want %q -> %q", got[i], todos[0], want, c.todo)
				}
			}
		})
	}
}
