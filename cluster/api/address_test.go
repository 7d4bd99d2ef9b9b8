package api

import (
	"strings"
	"testing"
)

func TestParseFloatingAddresses(t *testing.T) {
	for _, text := range []string{
		"192.0.2.10/24", "2001:db8::10/64", "192.0.2.10/31", "192.0.2.0/32", "2001:db8::10/128", "192.168.1.10/24,site=any",
		"192.0.2.10/24,constraint=node.labels.edge==true,constraint=node.role!=manager;2001:db8::10/64",
	} {
		all, err := ParseFloatingAddresses(text)
		if err != nil {
			t.Errorf("%s: %v", text, err)
		}
		if again := FormatFloatingAddresses(all); again != text {
			t.Errorf("%s became %s", text, again)
		}
	}
	if all, err := ParseFloatingAddresses("192.0.2.10;2001:db8::10"); FormatFloatingAddresses(all) != "192.0.2.10/32;2001:db8::10/128" {
		t.Errorf("addresses without a length: %v, %v", all, err)
	}
	for text, want := range map[string]string{
		"2001:db8::10%eth0":           "with a prefix length",
		"192.0.2.300/24":              "with a prefix length",
		"node1/24":                    "with a prefix length",
		"192.0.2.10/24;":              "with a prefix length",
		"192.0.2.0/24":                "the network address of its subnet",
		"2001:db8::/64":               "the network address of its subnet",
		"192.0.2.255/24":              "the broadcast address",
		"192.0.2.10/24,site=home":     "or by site=any",
		"127.0.0.2/8":                 "not an IP address that other networks can reach",
		"169.254.3.3/16":              "not an IP address that other networks can reach",
		"fe80::1/64":                  "not an IP address that other networks can reach",
		"224.0.0.9/24":                "not an IP address that other networks can reach",
		"::ffff:192.0.2.10/120":       "write the plain IPv4 address, 192.0.2.10",
		"192.0.2.10/24,node.id==x":    `"node.id==x": a floating IP can be followed only by constraints such as constraint=`,
		"192.0.2.10/24;192.0.2.10/25": "192.0.2.10 is listed twice",
	} {
		if _, err := ParseFloatingAddresses(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", text, err, want)
		}
	}
}
