package doctor

import (
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestLostAddress(t *testing.T) {
	var symptom findings
	symptom.dataPath("h1", &Member{Lacks: "192.0.2.2", Peers: []Peer{{Inbound: Direction{Tun: Probe{Tried: true, Error: "lost"}}}}})
	lost := LostAddress{Addr: "192.0.2.2", Interface: "eth0", Next: "192.0.2.9"}
	all := lost.AddTo(symptom, "h1")
	if len(symptom) != 1 || len(all) != 1 {
		t.Fatalf("%+v does not replace %+v", all, symptom)
	}
	replaceable := all[0]
	if replaceable.Level != Fail || !strings.Contains(replaceable.Todo, "restart the daemon to use 192.0.2.9") {
		t.Errorf("an address with a replacement: %+v", replaceable)
	}
	unclear := LostAddress{Addr: "192.0.2.2", Interface: "eth0"}.AddTo(nil, "h1")[0]
	if !strings.Contains(unclear.Todo, "exactly one IP address") {
		t.Errorf("an address without a replacement: %+v", unclear)
	}
}

func TestFloatingAddressAtOneSite(t *testing.T) {
	var f findings
	f.floating([]api.AddressStatus{
		{Address: "192.168.1.100/24", Node: "h2", Held: true, OtherSite: []string{"h3"}},
		{Address: "192.168.1.100/24", Node: "h2", Problem: "the node is down", OtherSite: []string{"h3"}},
	})
	if f[0].Level != OK || !strings.HasSuffix(f[0].Text, "at another site: h3") {
		t.Errorf("held: %+v", f[0])
	}
	if f[1].Level != Fail || !strings.Contains(f[1].Todo, "192.168.1.100/24,site=any") {
		t.Errorf("its site is down: %+v", f[1])
	}
}
