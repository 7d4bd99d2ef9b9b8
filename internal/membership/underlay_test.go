package membership

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/ca"
)

var testUnderlay = api.Underlay{Pool: netip.MustParsePrefix("198.19.0.0/17"), Port: 2378}

func locals(addrs ...string) (all []local) {
	for i, a := range addrs {
		all = append(all, local{fmt.Sprint("eth", i), netip.MustParseAddr(a)})
	}
	return all
}

func TestUnderlayAddresses(t *testing.T) {
	system := locals("2001:db8::1", "10.0.0.2", "192.168.1.2", "203.0.113.2")
	for _, tt := range []struct {
		listen, advertise, dataPath string
		later                       []local
		want                        string
	}{
		{want: "[203.0.113.2:2377 192.168.1.2:2377 10.0.0.2:2377 [2001:db8::1]:2377]"},
		{listen: "0.0.0.0:7000", advertise: "198.51.100.1:443", later: locals("10.0.0.2"), want: "[198.51.100.1:443 10.0.0.2:7000]"},
		{advertise: "eth1", later: system[1:3], want: "[10.0.0.2:2377 192.168.1.2:2377]"},
		{advertise: "eth1", later: locals("10.0.0.3"), want: "[10.0.0.3:2377]"},
		{listen: "10.0.0.2:2377", want: "[10.0.0.2:2377]"},
		{listen: "10.0.0.2:2377", advertise: "198.51.100.1", want: "[198.51.100.1:2377 10.0.0.2:2377]"},
		{listen: "0.0.0.0:2378", want: "UDP port 2378 is used by the WireGuard network"},
		{dataPath: "eth1", want: "[10.0.0.2:2377 203.0.113.2:2377 "},
		{advertise: "eth1", dataPath: "198.51.100.1", want: "[10.0.0.2:2377 198.51.100.1:2377 "},
		{dataPath: "127.0.0.1", want: "--data-path-addr"},
		{advertise: "198.19.0.9", want: "--advertise-addr 198.19.0.9"},
		{advertise: "127.0.0.1", want: "--advertise-addr 127.0.0.1"},
	} {
		id, err := underlayAddresses(testUnderlay, tt.listen, tt.advertise, tt.dataPath, system)
		got := fmt.Sprint(err)
		if tt.later == nil {
			tt.later = system
		}
		if err == nil {
			got = fmt.Sprint(id.endpoints(tt.later, netip.MustParseAddr("192.168.1.2")))
		}
		if !strings.Contains(got, tt.want) {
			t.Errorf("%+v: %s", tt, got)
		}
	}
}

// TestInsideAddressStays checks that a node's IP address inside the WireGuard network does not change when
// the host's interfaces change or a new cluster is forced. It also checks that earlier releases refuse such a
// data directory.
func TestInsideAddressStays(t *testing.T) {
	id, err := underlayAddresses(testUnderlay, "", "", "", locals("10.0.0.2"))
	if err != nil {
		t.Fatal(err)
	}
	id = id.inside(netip.MustParseAddr("198.19.0.7"))
	moved, err := id.moved(locals("10.9.9.9"), func(string) bool { return true })
	if err != nil || moved.AdvertiseAddr != "198.19.0.7:2377" || moved.DataPathAddr != "198.19.0.7" {
		t.Errorf("after a move: %+v, %v", moved, err)
	}
	forced, err := id.readdress("", "198.51.100.1", "", nil)
	if err != nil || forced.AdvertiseAddr != "198.19.0.7:2377" || forced.Underlay.Outer.String() != "198.51.100.1:2377" {
		t.Errorf("with another --advertise-addr: %+v, %v", forced, err)
	}
	if got := id.format(t.TempDir()); got <= dataFormat {
		t.Errorf("format %d", got)
	}
	var on, off api.InitRequest
	on.ChooseWireGuard(true)
	off.ChooseWireGuard(false)
	otherPort := api.InitRequest{WireGuard: &api.Underlay{Port: 1}}
	if checkSameUnderlay(testUnderlay, on) != nil || checkSameUnderlay(testUnderlay, otherPort) == nil || checkSameUnderlay(api.Underlay{}, on) == nil {
		t.Error("--force-new-cluster must accept --wireguard only for the network that there is")
	}
	if checkSameUnderlay(testUnderlay, off) == nil || checkSameUnderlay(api.Underlay{}, off) != nil {
		t.Error("--force-new-cluster must accept --wireguard=false only without a WireGuard network")
	}
}

func TestCheckPool(t *testing.T) {
	for r, ok := range map[api.Range]bool{
		{Prefix: netip.MustParsePrefix("198.19.3.0/24"), Use: api.RangeLink}:   false,
		{Prefix: netip.MustParsePrefix("198.18.0.0/15"), Use: api.RangePool}:   false,
		{Prefix: netip.MustParsePrefix("198.18.0.0/15"), Use: api.RangeRoute}:  true,
		{Prefix: netip.MustParsePrefix("198.19.128.0/17"), Use: api.RangeLink}: true,
	} {
		if err := checkPool(testUnderlay.Pool, []api.Range{r}); (err == nil) != ok {
			t.Errorf("%+v: %v", r, err)
		}
	}
}

func TestJoinReachesNoNode(t *testing.T) {
	_, creds := newManager(t)
	token := ca.Token{Digest: ca.Digest(creds.Roots()[0]), Secret: ca.NewSecret()}.String()
	for _, start := range []func(*httptest.Server){(*httptest.Server).Start, (*httptest.Server).StartTLS} {
		portal := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("the portal has got a request") }))
		portal.EnableHTTP2 = true
		start(portal)
		_, err := Machine{}.TokenRole(t.Context(), portal.Listener.Addr().(*net.TCPAddr).String(), token)
		if portal.Close(); err == nil || !strings.Contains(err.Error(), "captive portal") {
			t.Errorf("%s: %v", portal.URL, err)
		}
	}
}

func TestAskOutside(t *testing.T) {
	lan, public := netip.MustParseAddrPort("10.0.0.1:2377"), netip.MustParseAddrPort("203.0.113.1:2377")
	got := askOutside("198.19.0.1:2377", []netip.AddrPort{lan, public}, func(addr string) (r reply) {
		if addr == public.String() {
			r.answered, r.leader.NodeID, r.leader.Addr = true, "m1", addr
		}
		return r
	})
	if leader, _ := leaderFromReplies(map[string]reply{"198.19.0.1:2377": got}); leader.NodeID != "m1" {
		t.Errorf("a restore does not find the running leader: %+v", got)
	}
}
