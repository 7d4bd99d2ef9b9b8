package api

import (
	"net/netip"
	"testing"
)

func TestPublic(t *testing.T) {
	public := []string{"192.0.2.11", "203.0.113.7", "198.17.255.255", "198.20.0.1", "100.128.0.1", "2001:db8::1", "::ffff:192.0.2.11"}
	others := []string{
		"10.0.0.1", "172.16.0.1", "192.168.0.1", "100.64.0.1", "198.18.0.1", "198.19.255.254", "127.0.0.1", "169.254.0.1", "0.0.0.0",
		"fd00::1", "fe80::1", "::1", "::ffff:100.64.0.1",
	}
	for want, addrs := range map[bool][]string{true: public, false: others} {
		for _, addr := range addrs {
			if got := Public(netip.MustParseAddr(addr)); got != want {
				t.Errorf("Public(%s) = %v", addr, got)
			}
		}
	}
}
