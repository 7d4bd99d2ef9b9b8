package doctor

import (
	"strings"
	"testing"
)

func TestTrafficAndFirewall(t *testing.T) {
	lost := Probe{Tried: true, Error: "no answer"}
	vpn := &Detour{Priority: 5270, Table: 52, Iface: "vpn0", Replies: "goto 8301"}
	bypass := []Bypass{{Rule: "-A DOCKER-USER -j DROP", Iface: "eth0", Ports: []string{"8080/tcp"}}}
	for name, tc := range map[string]struct {
		change func(*Facts, *Traffic)
		want   string // text expected in the only finding that is not OK; "" if all findings should be OK
	}{
		"healthy":    {func(*Facts, *Traffic) {}, ""},
		"no network": {func(f *Facts, _ *Traffic) { f.Member.Traffic = nil }, ""},
		"forward policy": {
			func(_ *Facts, t *Traffic) {
				t.Forward, t.Remote["b"], t.ForwardFilter.Dropping = lost, lost, []string{"inet filter forward"}
			},
			"insert rule inet filter forward iifname",
		},
		"input rule":  {func(_ *Facts, t *Traffic) { t.DNSUDP, t.InputFilter.Rule = lost, "-P INPUT DROP" }, `over UDP do not reach 169.254.1.1:53: iptables has the blocking rule "-P`},
		"VPN":         {func(_ *Facts, t *Traffic) { t.Forward, t.DNSTCP, t.Detour = lost, lost, vpn }, "pref 5269 to 10.0.0.0/8 lookup main"},
		"VPN replies": {func(_ *Facts, t *Traffic) { t.ReplyDetour = vpn }, "pref 5268 goto 8301"},
		"remote task": {func(_ *Facts, t *Traffic) { t.Remote["b"] = lost }, "n1 -> n2 the tunnel's port is open"},
		"closed tunnel": {
			func(f *Facts, t *Traffic) {
				t.Remote["b"], f.Member.Peers[0].Outbound.Tun, f.Member.Peers[0].Outbound.Size = lost, silent, Size{Sent: 1500}
			},
			"(tunnel): no packet arrives",
		},
		"black hole":       {func(f *Facts, _ *Traffic) { f.Member.Peers[0].Inbound.Size = Size{1500, 1400} }, "INTERFACE mtu 1400"},
		"full size":        {func(f *Facts, _ *Traffic) { f.Member.Peers[0].Inbound.Size = Size{1280, 1280} }, ""},
		"refused rules":    {func(f *Facts, _ *Traffic) { f.Kernel.Refused = "not supported" }, "refuses shoal's firewall rules"},
		"no network here":  {func(f *Facts, _ *Traffic) { f.Member.NetworkProblem = "x" }, "n1 the node gets no new tasks"},
		"no network there": {func(f *Facts, _ *Traffic) { f.Member.NetworkProblems = map[string]string{"n2": "x"} }, "n2 the node gets no new tasks"},
		"open on IPv6":     {func(f *Facts, _ *Traffic) { f.Member.Firewall.OpenOnIPv6 = bypass }, "ip6tables -t raw -I PREROUTING -i eth0 -p tcp --dport 8080"},
		"userspace":        {func(f *Facts, _ *Traffic) { f.Member.Firewall.Userspace = bypass }, "a shoal process serves the port directly"},
		"after RETURN":     {func(f *Facts, _ *Traffic) { f.Member.Firewall.Unreachable = "-j DROP" }, "has no effect"},
	} {
		facts := healthy()
		facts.Member.Traffic = &Traffic{Forward: works, DNSUDP: works, DNSTCP: works, Remote: map[string]Probe{"b": works}, Pool: "10.0.0.0/8"}
		tc.change(&facts, facts.Member.Traffic)
		var got []string
		for _, f := range Diagnose(facts) {
			if f.Level != OK {
				got = append(got, f.Subject+" "+f.Text+" "+f.Todo)
			}
		}
		if tc.want == "" && len(got) > 0 || tc.want != "" && (len(got) != 1 || !strings.Contains(got[0], tc.want)) {
			t.Errorf("%s: want %q, got %q", name, tc.want, got)
		}
	}
}
