package nodeadd

import (
	"net/netip"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestPublicAddrOf(t *testing.T) {
	public, private := netip.MustParseAddr("203.0.113.7"), netip.MustParseAddr("10.0.0.5")
	records := map[string][]netip.Addr{"cloud": {public}, "vpn": {private}, "pool": {public, public.Next()}}
	for name, c := range map[string]struct {
		server netip.Addr
		config string
		found  bool
	}{
		"on an interface":   {public, "", true},
		"1:1 NAT":           {private, "hostname cloud\r\nport 22\r\n", true},
		"private network":   {private, "hostname vpn\nport 22", false},
		"forwarded port":    {private, "hostname cloud\nport 2222", false},
		"proxy":             {private, "hostname cloud\nport 22\nproxycommand tunnel %h", false},
		"several addresses": {private, "hostname pool\nport 22", false},
	} {
		server := parseAccount("ssh=192.0.2.1 40000 " + c.server.String() + " 22")
		got := publicAddrOf(server, c.config, func(name string) []netip.Addr { return records[name] })
		if got.IsValid() != c.found || c.found && got != public {
			t.Errorf("%s: got %s", name, got)
		}
	}
}

func TestPlanKeepsThePublicAddrOfTheUser(t *testing.T) {
	own, _ := testSources()
	pl, f := planner{source: own, nodes: nodesOf("L")}, nodeFacts("n0", "0.7.0", "")
	f.publicAddr = netip.MustParseAddr("203.0.113.7")
	if p := pl.plan(f, true); p.publicAddr != f.publicAddr {
		t.Errorf("without a label: %+v", p)
	}
	pl.nodes[0].Spec.Labels = map[string]string{api.PublicAddrLabel: "203.0.113.9"}
	if p := pl.plan(f, true); p.publicAddr.IsValid() {
		t.Errorf("with a label: %+v", p)
	}
}
