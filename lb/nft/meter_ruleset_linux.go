package nft

import (
	"encoding/binary"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"

	"github.com/shoal-cluster/shoal/lb"
	"github.com/shoal-cluster/shoal/network/netkit"
)

// meterTable is the name of the nftables table with the traffic counters. There is one such table for each IP
// version.
const meterTable = "shoal_traffic"

// These are the traffic quantities that are counted. For each quantity and each protocol there is an nftables
// set of ports whose elements have counters.
const (
	opened   = "opened"
	refused  = "refused"
	received = "received"
	sent     = "sent"
)

// counted lists the traffic quantities that are counted for each published port.
var counted = []string{opened, refused, received, sent}

// read copies the value of one of a port's nftables counters into the matching field of t.
func read(t *lb.Traffic, what string, n netkit.Count) {
	switch what {
	case opened:
		t.Opened = n.Packets
	case refused:
		t.Refused = n.Packets
	case received:
		t.Received = n.Bytes
	case sent:
		t.Sent = n.Bytes
	}
}

func counterSet(what, protocol string) string { return what + "_" + protocol }

// metered lists the protocols whose traffic is counted, the most common first.
var metered = []string{"tcp", "udp", "sctp"}

// These chain priorities make the counters see a connection after the routing mesh has chosen a task, but
// before the mesh rejects the connection or rewrites its source address.
var (
	prioOpened  = prioSNAT - 10
	prioRefused = prioFilter - 10
	// prioBytes makes the byte counters run after the filter rules of other programs, which may drop a packet.
	prioBytes = *nftables.ChainPriorityFilter + 10
)

// meterRuleset returns the table that counts the traffic of t's ports.
func meterRuleset(f netkit.Family, t lb.Table) *netkit.Ruleset {
	r := &netkit.Ruleset{Table: meterTable, Sets: []netkit.Set{
		{Name: setSubnets, Key: f.AddrType(), Interval: true, Elements: netkit.Subnets(t.Subnets)},
	}}
	for name, ports := range meterElements(t) {
		r.Sets = append(r.Sets, netkit.Set{Name: name, Key: nftables.TypeInetService, Counter: true, Elements: ports})
	}
	// The routing mesh also redirects connections to virtual IPs. Only containers use those, so they are not
	// counted as traffic on published ports.
	others := []netkit.Rule{
		{Why: "not of the mesh", Exprs: netkit.Join(netkit.NotRedirected(), netkit.Return())},
		{Why: "virtual addresses serve no published ports", Exprs: netkit.Join(toVirtual(f, t), netkit.Return())},
	}
	r.Chains = []netkit.Chain{
		{
			// The kernel evaluates a NAT chain only for the first packet of a connection.
			Name: opened, Type: nftables.ChainTypeNAT, Hook: nftables.ChainHookPostrouting, Priority: prioOpened,
			Rules: slices.Concat(others, count(opened, netkit.OriginalPort(netkit.Reg0))),
		},
		{
			Name: refused, Type: nftables.ChainTypeFilter, Hook: nftables.ChainHookInput, Priority: prioRefused,
			Rules: slices.Concat(
				[]netkit.Rule{
					{Why: "first packets alone are refused", Exprs: netkit.Join(netkit.NotNew(), netkit.Return())},
					{Why: "virtual addresses serve no published ports", Exprs: netkit.Join(f.DestIn(setSubnets), netkit.Return())},
				},
				exceptLocalServices(f),
				count(refused, netkit.DestPort(netkit.Reg0)),
			),
		},
		{Name: received, Rules: count(received, netkit.OriginalPort(netkit.Reg0))},
		{Name: sent, Rules: count(sent, netkit.OriginalPort(netkit.Reg0))},
		{
			Name: "forward", Type: nftables.ChainTypeFilter, Hook: nftables.ChainHookForward, Priority: prioBytes,
			Rules: slices.Concat(others, []netkit.Rule{
				{Why: "from clients", Exprs: netkit.Join(netkit.OriginalDirection(), netkit.Goto(received))},
				{Why: "to clients", Exprs: netkit.Goto(sent)},
			}),
		},
		{
			Name: "output", Type: nftables.ChainTypeFilter, Hook: nftables.ChainHookOutput, Priority: prioBytes,
			Rules: []netkit.Rule{{
				Why:   "from clients on the host",
				Exprs: netkit.Join(netkit.Redirected(), netkit.OriginalDirection(), netkit.Goto(received)),
			}},
		},
		{
			Name: "input", Type: nftables.ChainTypeFilter, Hook: nftables.ChainHookInput, Priority: prioBytes,
			Rules: []netkit.Rule{{
				Why:   "to clients on the host",
				Exprs: netkit.Join(netkit.Redirected(), netkit.ReplyDirection(), netkit.Goto(sent)),
			}},
		},
	}
	return r
}

// toVirtual matches connections to virtual IPs. Most connections go to the node's own IP address, which the
// first comparison excludes quickly. With IPv6 the host may have several addresses, so the first comparison
// uses the fact that cluster networks usually have unique local addresses and hosts do not. The rules must
// not depend on anything else, because the counters are reset whenever the rules change.
func toVirtual(f netkit.Family, t lb.Table) []expr.Any {
	if f == netkit.IPv4 {
		return f.OriginalDestIn(setSubnets, t.NodeAddr)
	}
	virtual := f.OriginalDestIn(setSubnets, netip.Addr{})
	if slices.ContainsFunc(t.Subnets, func(s netip.Prefix) bool { return !uniqueLocal.Contains(s.Addr()) }) {
		return virtual
	}
	return netkit.Join(netkit.OriginalDestWithin(uniqueLocal), virtual)
}

var uniqueLocal = netip.MustParsePrefix("fc00::/7")

// count returns the nftables rules that count a packet for its port. The load expression must load the port
// into Reg0.
func count(what string, load expr.Any) (rules []netkit.Rule) {
	for _, p := range metered {
		rules = append(rules, netkit.Rule{Why: what, Exprs: netkit.Join(
			netkit.IsProto(protocols[p]),
			[]expr.Any{load, &expr.Lookup{SourceRegister: netkit.Reg0, SetName: counterSet(what, p)}},
			netkit.Return(),
		)})
	}
	return rules
}

// meterElements returns the elements of all nftables sets that have traffic counters.
func meterElements(t lb.Table) map[string]netkit.Elements {
	out := map[string]netkit.Elements{}
	for _, what := range counted {
		for _, p := range metered {
			out[counterSet(what, p)] = netkit.Elements{}
		}
		for _, p := range t.Ports {
			if _, ok := protocols[p.Protocol]; !ok {
				continue
			}
			out[counterSet(what, p.Protocol)].Add(netkit.Element{Key: string(binary.BigEndian.AppendUint16(nil, p.Published))})
		}
	}
	return out
}
