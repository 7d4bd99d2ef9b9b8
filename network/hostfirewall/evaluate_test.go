package hostfirewall

import (
	"net/netip"
	"strings"
	"testing"
)

// saved returns iptables-save output for a filter table with the engine's chains and the given rules in DOCKER-USER.
func saved(rules ...string) string {
	lines := []string{"*filter", ":INPUT ACCEPT [0:0]", ":FORWARD DROP [0:0]", ":DOCKER-USER - [0:0]", ":mine - [0:0]", "-A FORWARD -j DOCKER-USER"}
	lines = append(lines, `-A FORWARD -o shl+ -m comment --comment "shoal: -j DROP \" is text" -j ACCEPT`, "-A mine -j LOG --log-prefix x", "-A mine -j DROP")
	for _, r := range rules {
		lines = append(lines, "-A DOCKER-USER "+r)
	}
	return strings.Join(lines, "\n") + "\nCOMMIT\n"
}

func TestEvaluate(t *testing.T) {
	client := Packet{
		In: "eth0", Out: "shl1", Protocol: "tcp",
		Original: netip.MustParseAddrPort("192.0.2.1:8080"), Dest: netip.MustParseAddrPort("10.0.0.5:80"),
	}
	const raw = "*raw\n:PREROUTING ACCEPT [0:0]\n-A PREROUTING -i eth0 -p tcp -m tcp --dport 8080 -j DROP\nCOMMIT\n"
	for _, tc := range []struct{ rules, want string }{
		{"", "open"},
		{"*filter\n:FORWARD DROP [0:0]\n-A\n-A FORWARD -j\n-A FORWARD -s\n", "closed"},
		{saved("-j RETURN"), "open"},
		{saved("! -s 192.0.2.7/32 -i eth0 -j DROP"), "closed"},
		{saved("! -s 192.0.2.7/32 -i eth1 -j DROP"), "open"},
		{saved("-s 192.0.2.7/32 -j DROP"), "open"},
		{saved("-i eth+ -m iprange ! --src-range 192.0.2.1-192.0.2.3 -j DROP"), "closed"},
		{saved("-m set ! --match-set office src -j REJECT --reject-with icmp-port-unreachable"), "closed"},
		{saved("-m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT", "-i eth0 -j DROP"), "closed"},
		{saved("-p tcp -m conntrack --ctorigdstport 8080 --ctdir ORIGINAL -j DROP"), "closed"},
		{saved("-p tcp -m conntrack --ctorigdstport 8081 -j DROP"), "open"},
		{saved("-p udp -j DROP"), "open"},
		// The rule does not match, because DNAT has already changed the destination port.
		{saved("-p tcp -m tcp --dport 8080 -j DROP"), "open"},
		{saved("-p tcp -m multiport --dports 22,70:90 -j DROP"), "closed"},
		{saved("-d 10.0.0.0/8 -p tcp -m tcp --tcp-flags FIN,SYN,RST,ACK SYN -j mine"), "closed"},
		{saved("-g mine"), "closed"},
		{saved("-j RETURN", "-j DROP"), "open"},
		{saved("-m limit --limit 5/sec -j RETURN", "-j DROP"), "unknown"},
		{saved("-j DOCKER-USER"), "closed"},
		{raw + saved(), "closed"},
	} {
		result, got := Parse(tc.rules).Evaluate(client), "unknown"
		switch {
		case result.Closed():
			got = "closed"
		case result.Open():
			got = "open"
		}
		if got != tc.want {
			t.Errorf("%s, want %s: %+v\n%s", got, tc.want, result, tc.rules)
		}
	}
}

func TestUnreachable(t *testing.T) {
	if got := Parse(saved("-j RETURN", "-i eth0 -j DROP")).Unreachable("DOCKER-USER"); got != "-A DOCKER-USER -i eth0 -j DROP" {
		t.Errorf("after RETURN: %q", got)
	}
	if got := Parse(saved("-s 10.0.0.0/8 -j RETURN", "-i eth0 -j DROP", "-j RETURN")).Unreachable("DOCKER-USER"); got != "" {
		t.Errorf("before RETURN: %q", got)
	}
}
