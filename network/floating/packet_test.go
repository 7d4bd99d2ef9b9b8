package floating

import (
	"encoding/hex"
	"net"
	"net/netip"
	"testing"

	"golang.org/x/net/bpf"
)

var (
	here, _ = net.ParseMAC("02:00:00:00:00:01")
	four    = netip.MustParseAddr("192.0.2.10")
	six     = netip.MustParseAddr("2001:db8::10")
)

// TestFrames compares the generated ARP and neighbor discovery frames byte by byte with the formats in RFC
// 826 and RFC 4861.
func TestFrames(t *testing.T) {
	const (
		questionARP  = "ffffffffffff020000000001080600010800060400010200000000010000000000000000" + "0000c000020a"
		announceARP  = "ffffffffffff02000000000108060001080006040001020000000001c000020a00000000" + "0000c000020a"
		solicitation = "3333ff00001002000000000186dd6000000000183aff" + "00000000000000000000000000000000" + "ff0200000000000000000001ff000010"
	)
	for want, got := range map[string][]byte{
		questionARP: probeFrame(four, here), announceARP: announcement(four, here), solicitation: probeFrame(six, here)[:etherHeader+ipv6Header],
	} {
		if have := hex.EncodeToString(got); have != want {
			t.Errorf("%s, want %s", have, want)
		}
	}
}

func TestRead(t *testing.T) {
	other4, other6 := netip.MustParseAddr("192.0.2.11"), netip.MustParseAddr("2001:db8::1:10")
	for _, c := range []struct {
		name  string
		frame []byte
		about netip.Addr
		want  message
	}{
		{"a question", probeFrame(four, here), four, asks},
		{"a question in IPv6", probeFrame(six, here), six, asks},
		{"an announcement", announcement(four, here), four, claims},
		{"an announcement in IPv6", announcement(six, here), six, claims},
		{"another address", probeFrame(four, here), other4, unrelated},
		{"another address in IPv6, in the same group", probeFrame(six, here), other6, unrelated},
		{"a search for the address", arp(here, other4, four), four, unrelated},
		{"a search by the address", arp(here, four, other4), four, claims},
	} {
		m, from := read(c.frame, c.about)
		if m != c.want {
			t.Errorf("%s: %d, want %d", c.name, m, c.want)
		}
		if m != unrelated && from.String() != here.String() {
			t.Errorf("%s: from %s", c.name, from)
		}
		if c.want != unrelated && !passes(t, c.about, c.frame) {
			t.Errorf("%s: the filter drops it", c.name)
		}
		for n := range c.frame {
			read(c.frame[:n], c.about) // Parsing a truncated frame must not panic.
		}
	}
	if passes(t, other4, probeFrame(four, here)) || passes(t, netip.MustParseAddr("2001:db8::11"), probeFrame(six, here)) {
		t.Error("the filter lets frames about other addresses pass")
	}
}

func passes(t *testing.T, a netip.Addr, frame []byte) bool {
	t.Helper()
	raw, err := filter(a)
	if err != nil {
		t.Fatal(err)
	}
	rules, ok := bpf.Disassemble(raw)
	if !ok {
		t.Fatal("the filter cannot be disassembled")
	}
	vm, err := bpf.NewVM(rules)
	if err != nil {
		t.Fatal(err)
	}
	n, err := vm.Run(frame)
	if err != nil {
		t.Fatal(err)
	}
	return n > 0
}
