//go:build linux

package collect

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/doctor"
)

func TestWhatTheDoctorSeesOfOthers(t *testing.T) {
	then := time.Date(2026, 1, 2, 12, 0, 0, 0, time.UTC)
	key := func(n byte) wgtypes.Key { return wgtypes.Key{n} }
	at := netip.MustParseAddr("192.0.2.9")
	s := &api.NodeState{Peers: map[string]api.Peer{
		"a": {Hostname: "spoke", DataPath: at, WireGuard: api.WireGuard{Key: key(1).String()}},
		"b": {Hostname: "deaf", DataPath: at, WireGuard: api.WireGuard{Key: key(2).String()}},
		"c": {Hostname: "new", DataPath: at, WireGuard: api.WireGuard{Key: key(3).String()}},
		"d": {Hostname: "unable", DataPath: at, WireGuard: api.WireGuard{Error: "no IPv6"}},
		"e": {Hostname: "down", DataPath: at, Down: true},
	}}
	got := encryptedPeers(s, &wgtypes.Device{Peers: []wgtypes.Peer{
		{PublicKey: key(1), TransmitBytes: 9, LastHandshakeTime: then}, {PublicKey: key(2), TransmitBytes: 9}, {PublicKey: key(3)},
	}})
	want := []doctor.Encrypted{{Name: "deaf", Unsaid: true}, {Name: "new"}, {Name: "spoke", Last: then}, {Name: "unable", NoKey: "no IPv6"}}
	if !slices.Equal(got, want) {
		t.Errorf("%+v, want %+v", got, want)
	}
}
