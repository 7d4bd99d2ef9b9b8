package floatingip

import (
	"net/netip"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// behind returns a node whose gateway router has the given MAC address. "" means that the MAC address is not
// resolved yet.
func behind(id, router string) *api.Node {
	n := host(id)
	n.HostAddrs[0].Gateway, n.HostAddrs[0].GatewayMAC = netip.MustParseAddr("192.0.2.254"), router
	return n
}

func TestAddressStaysAtItsSite(t *testing.T) {
	all := nodes{"a": behind("a", "home")}
	wanted := addresses(t, "192.0.2.10/24")
	var now []api.AddressHolder
	step := func(why, want string) {
		t.Helper()
		now = Plan(wanted, now, all, "")
		if got := show(now); got != want {
			t.Errorf("%s: %s, want %s", why, got, want)
		}
	}
	step("at first", "10=a")
	all["b"] = behind("b", "shop")
	all["a"].Spec.Availability = swarm.NodeAvailabilityDrain
	step("the holder is drained", "10=a")
	all["a"].Status.State = swarm.NodeStateDown
	step("the holder is lost", "10=a")
	all["c"] = behind("c", "")
	step("a node does not know its router yet", "10=a")
	all["c"] = behind("c", "home")
	step("that node is at the same site", "10=c")

	all["c"] = behind("c", "")
	step("the holder has restarted", "10=c")
	all["a"], all["c"] = behind("a", "new"), behind("c", "new")
	step("the router was replaced", "10=c")
	delete(all, "c")
	step("the holder is removed", "10=a")
	delete(all, "a")
	step("the last node of the site is removed", "10=")
	step("and nothing else has changed", "10=")
	all["d"] = behind("d", "new")
	step("a new node joins there", "10=d")

	wanted = addresses(t, "192.0.2.10/24,constraint=node.id==b")
	step("a constraint names the other site", "10=b")
	wanted = addresses(t, "192.0.2.10/24")
	all["b"].Status.State = swarm.NodeStateDown
	step("it stays there now", "10=b")
	wanted = addresses(t, "192.0.2.10/24,site=any")
	step("the user allows any site", "10=d")
}

func TestRoutedAddresses(t *testing.T) {
	withCommand := func(id, addr string) *api.Node {
		n := host(id)
		n.HostAddrs[0].Addr, n.Features = netip.MustParsePrefix(addr), []api.Feature{api.FeatureAddressCommand}
		return n
	}
	all := nodes{"a": host("a"), "b": withCommand("b", "192.0.2.2/24"), "c": withCommand("c", "198.51.100.3/32")}
	wanted := addresses(t, "203.0.113.10/32;203.0.113.11/24;192.0.2.12/24")
	now := Plan(wanted, nil, all, "")
	if got := show(now); got != "10=b 11=c 12=a" {
		t.Errorf("only nodes with a command get addresses outside their subnet: %s", got)
	}
	all["a"].Status.State, all["b"].Status.State = swarm.NodeStateDown, swarm.NodeStateDown
	if got := show(Plan(wanted, now, all, "")); got != "10=c 11=c 12=a" {
		t.Errorf("an address of a subnet stays in that subnet: %s", got)
	}
}
