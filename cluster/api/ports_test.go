package api

import (
	"fmt"
	"testing"
)

func TestHostIPs(t *testing.T) {
	for label, want := range map[string]string{ // want lists the host IP addresses of 80/tcp, 53/udp and 53/tcp
		"":                              "[] [] []",
		"127.0.0.1":                     "[127.0.0.1] [127.0.0.1] [127.0.0.1]",
		"127.0.0.1:80":                  "[127.0.0.1] [] []",
		"192.0.2.7:53/udp, 127.0.0.1":   "[127.0.0.1] [192.0.2.7] [127.0.0.1]",
		"192.0.2.7:80,127.0.0.1:80":     "[127.0.0.1 192.0.2.7] [] []",
		"127.0.0.1,0.0.0.0:80":          "[] [127.0.0.1] [127.0.0.1]",
		"[::]:80,[::ffff:127.0.0.1]:53": "[] [] [127.0.0.1]",
		"0.0.0.0":                       "[] [] []",
		// parses here, but is refused with an explanation when a service is stored
		"fd00::1":                       "[fd00::1] [fd00::1] [fd00::1]",
		"127.0.0.1:80/tcp,127.0.0.1:80": "[127.0.0.1] [] []",
	} {
		all, err := ParseHostIPs(label)
		if got := fmt.Sprint(all.Of("tcp", 80), all.Of("udp", 53), all.Of("tcp", 53)); err != nil || got != want {
			t.Errorf("%q: got %s, %v, want %s", label, got, err, want)
		}
		if again, err := ParseHostIPs(all.String()); err != nil || again.String() != all.String() {
			t.Errorf("%q is written as %q, which is read as %q, %v", label, all, again, err)
		}
	}
	for _, label := range []string{"localhost", "127.0.0.1:", "127.0.0.1:0", "127.0.0.1:80/icmp", "127.0.0.1,", ":80", "127.0.0.1:70000"} {
		if all, err := ParseHostIPs(label); err == nil {
			t.Errorf("%q is accepted as %v", label, all)
		}
	}
}
