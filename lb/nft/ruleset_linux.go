package nft

import (
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/lb"
	"github.com/shoal-cluster/shoal/network/netkit"
)

// tableName is the name of the routing mesh's nftables table. There is one such table for each IP version in use.
const tableName = "shoal_lb"

// These are the sets and maps of the routing mesh's nftables table. A connection needs two lookups regardless
// of the size of the maps. The first finds the number of backends, and the second picks one backend.
const (
	setSubnets = "subnets"       // the subnets of all cluster networks
	mapPorts   = "ports"         // maps protocol and port to the chain for that port's number of backends
	mapVIPs    = "vips"          // maps a virtual IP to the chain for its number of backends
	mapPortTo  = "port_backends" // maps protocol, port and backend index to the backend's IP address and port
	mapVIPTo   = "vip_backends"  // maps a virtual IP and backend index to the backend's IP address
	// pairs of source and destination IP addresses that belong to the same container (hairpin traffic)
	setHairpins       = "loops"
	setClosed         = "closed" // the protocol and port of each published port that has no backends
	setBack           = "back"   // pairs of source and next hop IP addresses that belong to the same node
	mapSharedNetworks = "kin"    // maps a task's IP address to the chain for the subnets of the task's other networks

	// These are the equivalent maps and sets for ports that are published on a single host IP address. Their
	// keys begin with that IP address.
	mapPortsAt  = "ports_at"
	mapPortToAt = "port_backends_at"
	setClosedAt = "closed_at"
)

// chainNone is an empty nftables chain that leaves a packet unchanged. It is used for published ports and
// virtual IPs that have no backends.
const chainNone = "none"

// These priorities make the routing mesh's chains run slightly before the Docker engine's chains at the same
// hook, so that the mesh decides first.
var (
	prioDNAT   = *nftables.ChainPriorityRef(-110)
	prioFilter = *nftables.ChainPriorityRef(-10)
	prioSNAT   = *nftables.ChainPriorityRef(90)
)

var protocols = map[string]byte{"tcp": unix.IPPROTO_TCP, "udp": unix.IPPROTO_UDP, "sctp": unix.IPPROTO_SCTP}

var (
	typePort     = nftables.MustConcatSetType(nftables.TypeInetProto, nftables.TypeInetService)
	typePortPick = nftables.MustConcatSetType(nftables.TypeInetProto, nftables.TypeInetService, nftables.TypeMark)
)

// withAddr returns the nftables type of a key or value that begins with an IP address.
func withAddr(f netkit.Family, rest ...nftables.SetDatatype) nftables.SetDatatype {
	return nftables.MustConcatSetType(append([]nftables.SetDatatype{f.AddrType()}, rest...)...)
}

func typePortAt(f netkit.Family) nftables.SetDatatype {
	return withAddr(f, nftables.TypeInetProto, nftables.TypeInetService)
}

// ruleset converts a load balancer table to an nftables ruleset.
//
// nftables can only pick a random number below a constant, so one rule can serve only services with the same
// number of backends. There is therefore one chain for each distinct backend count, and never one chain per
// service. Services and their tasks are elements of maps, which can be changed individually and are looked up
// by hash. remember holds the conntrack timeouts for the mesh's connections. If it is empty, the host's
// default timeouts apply.
func ruleset(f netkit.Family, t lb.Table, remember []netkit.Timeouts) *netkit.Ruleset {
	c := contentOf(t)
	back := netkit.Elements{}
	for _, p := range t.Peers {
		back.Add(netkit.Element{Key: netkit.AddrKey(p.Addr) + netkit.AddrKey(p.Tunnel)})
	}
	client := f.HostClient(t.NodeAddr)
	typeAddr, typePair, typeTarget := f.AddrType(), withAddr(f, f.AddrType()), withAddr(f, nftables.TypeInetService)
	kin, kinChains := sharedNetworkChains(t.SharedNetworks, netkit.SourceNAT(client))
	r := &netkit.Ruleset{Table: tableName, Timeouts: remember, Sets: []netkit.Set{
		{Name: setSubnets, Key: typeAddr, Interval: true, Elements: netkit.Subnets(t.Subnets)},
		{Name: mapPorts, Key: typePort, Data: nftables.TypeVerdict, Elements: c.elements[mapPorts]},
		{Name: mapVIPs, Key: typeAddr, Data: nftables.TypeVerdict, Elements: c.elements[mapVIPs]},
		{Name: mapPortTo, Key: typePortPick, Data: typeTarget, Elements: c.elements[mapPortTo]},
		{Name: mapVIPTo, Key: withAddr(f, nftables.TypeMark), Data: typeAddr, Elements: c.elements[mapVIPTo]},
		{Name: setHairpins, Key: typePair, Elements: c.elements[setHairpins]},
		{Name: setClosed, Key: typePort, Elements: c.elements[setClosed]},
		{Name: mapPortsAt, Key: typePortAt(f), Data: nftables.TypeVerdict, Elements: c.elements[mapPortsAt]},
		{
			Name:     mapPortToAt,
			Key:      withAddr(f, nftables.TypeInetProto, nftables.TypeInetService, nftables.TypeMark),
			Data:     typeTarget,
			Elements: c.elements[mapPortToAt],
		},
		{Name: setClosedAt, Key: typePortAt(f), Elements: c.elements[setClosedAt]},
		{Name: setBack, Key: typePair, Elements: back},
		{Name: mapSharedNetworks, Key: typeAddr, Data: nftables.TypeVerdict, Elements: kin},
	}}
	r.Chains = slices.Concat(c.chains(f, remember), kinChains, baseChains(f, client))
	return r
}

// sharedNetworkChains returns an nftables chain for each task that shares networks with its clients. The
// chain applies the given expressions (the "then" parameter) to packets from those clients. Tasks with the
// same subnets share one chain.
func sharedNetworkChains(shared []lb.SharedNetwork, then []expr.Any) (netkit.Elements, []netkit.Chain) {
	subnets := map[netip.Addr][]netip.Prefix{}
	for _, k := range shared {
		subnets[k.To] = append(subnets[k.To], k.From)
	}
	elements, chains := netkit.Elements{}, map[string]netkit.Chain{}
	for to, from := range subnets {
		c := netkit.PerSubnet("kin", from, "client on the task's other network", netkit.SourceWithin, then)
		chains[c.Name] = c
		elements.Add(netkit.Element{Key: netkit.AddrKey(to), Goto: c.Name})
	}
	return elements, slices.SortedFunc(maps.Values(chains), func(a, b netkit.Chain) int { return strings.Compare(a.Name, b.Name) })
}

// baseChains returns the nftables chains that do not depend on any service.
func baseChains(f netkit.Family, client netip.Addr) []netkit.Chain {
	// Checking whether a destination is local requires a route lookup, so it is done only once per packet.
	toHost := netkit.Rule{Why: "the host's addresses serve published ports", Exprs: netkit.Join(netkit.DestLocal(), netkit.Goto("published"))}
	return []netkit.Chain{
		{Name: chainNone},
		{Name: "kin", Rules: []netkit.Rule{{
			Why: "by the task", Exprs: []expr.Any{f.Dest(netkit.Reg0), netkit.Continue(mapSharedNetworks)},
		}}},
		{Name: "vip", Rules: []netkit.Rule{{
			Why:   "services by their virtual address",
			Exprs: netkit.Join(netkit.FromContainer(), []expr.Any{f.Dest(netkit.Reg0), netkit.Continue(mapVIPs)}),
		}}},
		{Name: "published", Rules: slices.Concat(
			[]netkit.Rule{{Why: "ports published on this address alone", Exprs: append(portKeyAt(f), netkit.Continue(mapPortsAt))}},
			exceptLocalServices(f),
			[]netkit.Rule{{Why: "published ports", Exprs: append(portKey(), netkit.Continue(mapPorts))}},
		)},
		{
			Name: "prerouting", Type: nftables.ChainTypeNAT, Hook: nftables.ChainHookPrerouting, Priority: prioDNAT,
			Rules: slices.Concat(
				[]netkit.Rule{
					{Why: "virtual addresses serve no published ports", Exprs: netkit.Join(f.DestIn(setSubnets), netkit.Goto("vip"))},
				},
				noLoopback(f),
				[]netkit.Rule{toHost},
			),
		},
		{
			Name: "output", Type: nftables.ChainTypeNAT, Hook: nftables.ChainHookOutput, Priority: prioDNAT,
			Rules: []netkit.Rule{
				{Why: "virtual addresses serve no published ports", Exprs: netkit.Join(f.DestIn(setSubnets), netkit.Return())},
				toHost,
			},
		},
		{
			Name: "postrouting", Type: nftables.ChainTypeNAT, Hook: nftables.ChainHookPostrouting, Priority: prioSNAT,
			Rules: slices.Concat(withoutIPv4(f, client), []netkit.Rule{
				{
					Why:   "another node redirected it; keep the client's address",
					Exprs: netkit.Join(netkit.ToContainer(), netkit.ViaOtherNode(), keepSource(f)),
				},
				{Why: "not of the mesh", Exprs: netkit.Join(netkit.NotRedirected(), netkit.Return())},
				{Why: "not of the mesh", Exprs: netkit.Join(f.DestNotIn(setSubnets), netkit.Return())},
				{
					Why:   "a container that reaches itself would answer itself",
					Exprs: netkit.Join(f.PairIn(setHairpins), netkit.SourceNAT(f.Gateway())),
				},
				{
					// Without source NAT, the task would reply to a UDP datagram over the network that it
					// shares with the client, from an IP address that the client did not send to.
					Why:   "a task that shares a network with the client",
					Exprs: netkit.Join(netkit.FromContainer(), netkit.IsProto(unix.IPPROTO_UDP), netkit.Jump("kin")),
				},
				{Why: "127.0.0.1 means another host to the container", Exprs: netkit.Join(f.SourceLoopback(), netkit.SourceNAT(client))},
				{
					// Rewrite the source, because the other node may have the same local IP address, for
					// example on a bridge.
					Why:   "one of the host's addresses is known to all",
					Exprs: netkit.Join(netkit.ToTunnel(), netkit.SourceLocal(), netkit.SourceNAT(client)),
				},
			}, sentBack(f, client), []netkit.Rule{
				{Why: "keep the client's address from others' masquerading", Exprs: keepSource(f)},
			}),
		},
		{
			Name: "input", Type: nftables.ChainTypeFilter, Hook: nftables.ChainHookInput, Priority: prioFilter,
			Rules: slices.Concat(
				[]netkit.Rule{{Why: "first packets alone are refused", Exprs: netkit.Join(netkit.NotNew(), netkit.Return())}},
				f.Reject("published on this address, but no task can take it", netkit.Join(portKeyAt(f), found(setClosedAt))),
				exceptLocalServices(f),
				f.Reject("published, but no task can take it", netkit.Join(portKey(), found(setClosed))),
			),
		},
	}
}

// portKey returns the nftables expressions that load the lookup key of a published port. portKeyAt does the
// same for a port that is published on a single host IP address.
func portKey() []expr.Any {
	return []expr.Any{netkit.Proto(netkit.Reg0), netkit.DestPort(netkit.Reg0 + 1)}
}

func portKeyAt(f netkit.Family) []expr.Any {
	proto := f.After(netkit.Reg0)
	return []expr.Any{f.Dest(netkit.Reg0), netkit.Proto(proto), netkit.DestPort(proto + 1)}
}

// found returns the nftables expression that matches if the named set contains the previously loaded key.
func found(set string) []expr.Any {
	return []expr.Any{&expr.Lookup{SourceRegister: netkit.Reg0, SetName: set}}
}

// noLoopback returns a rule that skips packets that arrive from outside for the host's loopback addresses.
// The kernel would drop them, but only after the routing mesh has redirected them, so a neighboring host
// could reach ports that are published only on loopback. For IPv6 no rule is needed, because the kernel drops
// such packets earlier.
func noLoopback(f netkit.Family) []netkit.Rule {
	if f == netkit.IPv6 {
		return nil
	}
	return []netkit.Rule{{Why: "loopback addresses are for the host itself", Exprs: netkit.Join(f.DestLoopback(), netkit.Return())}}
}

// exceptLocalServices returns rules that skip the host's IP addresses that do not serve published ports.
// These are the containers' DNS server, and the loopback addresses other than 127.0.0.1, where the host's own
// resolver may listen. For IPv6, the rules also skip clients with link-local addresses.
func exceptLocalServices(f netkit.Family) []netkit.Rule {
	rules := []netkit.Rule{{
		Why:   "localhost is 127.0.0.1; the rest is for programs of the host",
		Exprs: netkit.Join(f.DestOtherLoopback(), netkit.Return()),
	}}
	if f == netkit.IPv6 {
		rules = []netkit.Rule{{
			Why:   "link-local clients cannot be forwarded",
			Exprs: netkit.Join(netkit.SourceWithin(linkLocal), netkit.Return()),
		}}
	}
	for _, proto := range []byte{unix.IPPROTO_UDP, unix.IPPROTO_TCP} {
		rules = append(rules, netkit.Rule{
			Why:   "containers ask for names",
			Exprs: netkit.Join(f.DestGateway(), netkit.ToPort(proto, netkit.NamesPort), netkit.Return()),
		})
	}
	return rules
}

var linkLocal = netip.MustParsePrefix("fe80::/10")

// pickForPort returns the nftables expressions that pick one of n backends at random from a map that is keyed
// by a port and a backend index. The load expressions must put the port's lookup key into the registers that
// precede the register given by the "next" parameter.
func pickForPort(f netkit.Family, n int, load []expr.Any, next uint32, from string, remember []expr.Any) []expr.Any {
	return netkit.Join(remember, load, []expr.Any{
		&expr.Numgen{Register: next, Modulus: uint32(n), Type: unix.NFT_NG_RANDOM},
		&expr.Lookup{SourceRegister: netkit.Reg0, SetName: from, IsDestRegSet: true, DestRegister: netkit.Reg0},
		&expr.NAT{
			Type: expr.NATTypeDestNAT, Family: uint32(f),
			RegAddrMin: netkit.Reg0, RegProtoMin: f.After(netkit.Reg0), Specified: true,
		},
	})
}

func pickForVIP(f netkit.Family, n int, remember []expr.Any) []expr.Any {
	return netkit.Join(remember, []expr.Any{
		f.Dest(netkit.Reg0),
		&expr.Numgen{Register: f.After(netkit.Reg0), Modulus: uint32(n), Type: unix.NFT_NG_RANDOM},
		&expr.Lookup{SourceRegister: netkit.Reg0, SetName: mapVIPTo, IsDestRegSet: true, DestRegister: netkit.Reg0},
		f.NAT(expr.NATTypeDestNAT),
	})
}

// sentBack returns a rule that rewrites the source of packets whose next hop is the node that sent them,
// because a node drops incoming packets that have its own IP address as the source. For IPv6, the overlay
// network on the sending node handles this case.
func sentBack(f netkit.Family, client netip.Addr) []netkit.Rule {
	if f == netkit.IPv6 {
		return nil
	}
	isNode := []expr.Any{
		f.Source(netkit.Reg0),
		&expr.Rt{Register: f.After(netkit.Reg0), Key: expr.RtNexthop4},
		&expr.Lookup{SourceRegister: netkit.Reg0, SetName: setBack},
	}
	return []netkit.Rule{{
		Why:   "a node that reaches its own task by this one",
		Exprs: netkit.Join(netkit.ToTunnel(), isNode, netkit.SourceNAT(client)),
	}}
}

// withoutIPv4 returns a rule that lets the daemon on an IPv6-only node reach tasks on other nodes, as the
// built-in reverse proxy does. Without the rule, the kernel would use a source address such as that of the
// Docker engine's bridge, which the other node also has.
func withoutIPv4(f netkit.Family, client netip.Addr) []netkit.Rule {
	if client != api.NoIPv4 {
		return nil
	}
	return []netkit.Rule{{
		Why:   "this host has no IPv4 address of its own",
		Exprs: netkit.Join(netkit.ToTunnel(), f.DestIn(setSubnets), netkit.SourceLocal(), netkit.SourceNAT(client)),
	}}
}

// keepSource returns a source NAT that rewrites the source address to itself. A connection's source is
// translated only once, so later rules of other programs, such as the Docker engine's masquerading for its
// bridges, leave the address unchanged.
func keepSource(f netkit.Family) []expr.Any {
	return []expr.Any{
		f.Source(netkit.Reg0),
		f.NAT(expr.NATTypeSourceNAT),
	}
}
