package membership

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestPublicDataPath(t *testing.T) {
	both := locals("192.0.2.2", "10.0.0.2")
	for name, tt := range map[string]struct {
		system                      []local
		listen, advertise, dataPath string
		want                        string
	}{
		"detected":                     {system: locals("192.0.2.2"), want: "192.0.2.2"},
		"detected, IPv6":               {system: locals("2001:db8::2"), want: "2001:db8::2"},
		"advertised":                   {system: both, advertise: "eth0", want: "192.0.2.2"},
		"advertised behind NAT":        {system: locals("10.0.0.2"), advertise: "203.0.113.7", want: "203.0.113.7"},
		"listen address":               {system: both, listen: "192.0.2.2:2377", want: "192.0.2.2"},
		"only the data path is public": {system: both, advertise: "eth1", dataPath: "eth0", want: "192.0.2.2"},
		"only the data path is not":    {system: both, advertise: "eth0", dataPath: "eth1"},
		"private, with public IPv6":    {system: locals("10.0.0.2", "2001:db8::2")},
		"VPN":                          {system: locals("100.64.0.2")},
	} {
		t.Run(name, func(t *testing.T) {
			var req api.InitRequest
			req.ListenAddr, req.AdvertiseAddr, req.DataPathAddr = tt.listen, tt.advertise, tt.dataPath
			want, _ := netip.ParseAddr(tt.want)
			if got, err := publicDataPath(req, tt.system); err != nil || got != want {
				t.Errorf("got %v, %v, want %v", got, err, want)
			}
			if _, err := underlayAddresses(testUnderlay, tt.listen, tt.advertise, tt.dataPath, tt.system); err != nil {
				t.Errorf("the same addresses with WireGuard: %v", err)
			}
			req.ChooseWireGuard(false)
			if got, err := publicDataPath(req, tt.system); err != nil || got.IsValid() {
				t.Errorf("with --wireguard=false: got %v, %v", got, err)
			}
		})
	}
	if _, err := publicDataPath(api.InitRequest{}, both); err == nil {
		t.Error("one of two addresses was chosen")
	}
}

func TestExplainDefaultWireGuard(t *testing.T) {
	cause := errdefs.ErrFailedPrecondition.WithMessage("no tun device")
	err := explainDefaultWireGuard(cause, netip.MustParseAddr("192.0.2.2"))
	if !errdefs.IsFailedPrecondition(err) || !strings.Contains(err.Error(), "--wireguard=false") {
		t.Errorf("got %v", err)
	}
}

// TestSingleListenAddress checks that a node in a WireGuard network also listens inside that network, and follows the
// interface of its listen address.
func TestSingleListenAddress(t *testing.T) {
	id, err := underlayAddresses(testUnderlay, "192.0.2.2:7000", "", "", locals("192.0.2.2"))
	if err != nil {
		t.Fatal(err)
	}
	system := locals("192.0.2.9", "10.0.0.2")
	id, err = id.inside(netip.MustParseAddr("198.19.0.7")).moved(system, func(string) bool { return true })
	if err != nil || id.ListenAddr != "192.0.2.9:7000" || id.InsideListenAddr() != "198.19.0.7:7000" {
		t.Errorf("after a move: %+v, %v", id, err)
	}
	if got := id.endpoints(system, netip.Addr{}); len(got) != 1 || got[0].String() != id.ListenAddr {
		t.Errorf("the endpoints are %v", got)
	}
}
