package nft

import (
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"shoal/internal/api"
	"shoal/lb"
	"shoal/network/netkit"
)

// tableName is our nftables table, one for each IP version in use.
const tableName = "shoal_lb"

// Sets and maps of the table. A connection costs two lookups, whatever their size: the
// first finds the number of backends, the second one of them.
const (
	setSubnets = "subnets"       // all networks' addresses
	mapPorts   = "ports"         // protocol . port -> chain for its number of backends
	mapVIPs    = "vips"          // address -> chain for its number of backends
	mapPortTo  = "port_backends" // protocol . port . n -> address . port
	mapVIPTo   = "vip_backends"  // address . n -> address
	setLoops   = "loops"         // source . destination that are one container
	setClosed  = "closed"        // protocol . port published without backends
	setBack    = "back"          // source . next hop that are one node
	mapKin     = "kin"           // address of a task -> chain for the subnets of its other networks

	// The same for ports that are open on one address of the host, whose keys begin with it.
	mapPortsAt  = "ports_at"
	mapPortToAt = "port_backends_at"
	setClosedAt = "closed_at"
)

// chainNone leaves a packet as it is: for published ports and virtual addresses without
// backends.
const chainNone = "none"

// Chains run a little before the engine's own at the same hook, so that the
// mesh decides first.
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

// withAddr returns the type of a key or value that begins with an address.
func withAddr(f netkit.Family, rest ...nftables.SetDatatype) nftables.SetDatatype {
	return nftables.MustConcatSetType(append([]nftables.SetDatatype{f.AddrType()}, rest...)...)
}

func typePortAt(f netkit.Family) nftables.SetDatatype {
	return withAddr(f, nftables.TypeInetProto, nftables.TypeInetService)
}

// ruleset returns a table in the kernel's form.
//
// nftables picks a random number below a constant, so a rule can serve only services with
// the same number of backends. There is a chain per such number, and never one per service:
// services and their tasks are elements of maps, which change one by one and are found by
// hash. remember has timeouts for the mesh's connections; without it, they have the host's.
func ruleset(f netkit.Family, t lb.Table, remember []netkit.Timeouts) *netkit.Ruleset {
	c := contentOf(t)
	back := netkit.Elements{}
	for _, p := range t.Peers {
		back.Add(netkit.Element{Key: netkit.AddrKey(p.Addr) + netkit.AddrKey(p.Tunnel)})
	}
	client := f.HostClient(t.NodeAddr)
	typeAddr, typePair, typeTarget := f.AddrType(), withAddr(f, f.AddrType()), withAddr(f, nftables.TypeInetService)
	kin, kinChains := kinOf(t.SharedNetworks, netkit.SourceNAT(client))
	r := &netkit.Ruleset{Table: tableName, Timeouts: remember, Sets: []netkit.Set{
		{Name: setSubnets, Key: typeAddr, Interval: true, Elements: netkit.Subnets(t.Subnets)},
		{Name: mapPorts, Key: typePort, Data: nftables.TypeVerdict, Elements: c.elements[mapPorts]},
		{Name: mapVIPs, Key: typeAddr, Data: nftables.TypeVerdict, Elements: c.elements[mapVIPs]},
		{Name: mapPortTo, Key: typePortPick, Data: typeTarget, Elements: c.elements[mapPortTo]},
		{Name: mapVIPTo, Key: withAddr(f, nftables.TypeMark), Data: typeAddr, Elements: c.elements[mapVIPTo]},
		{Name: setLoops, Key: typePair, Elements: c.elements[setLoops]},
		{Name: setClosed, Key: typePort, Elements: c.elements[setClosed]},
		{Name: mapPortsAt, Key: typePortAt(f), Data: nftables.TypeVerdict, Elements: c.elements[mapPortsAt]},
		{Name: mapPortToAt, Key: withAddr(f, nftables.TypeInetProto, nftables.TypeInetService, nftables.TypeMark), Data: typeTarget, Elements: c.elements[mapPortToAt]},
		{Name: setClosedAt, Key: typePortAt(f), Elements: c.elements[setClosedAt]},
		{Name: setBack, Key: typePair, Elements: back},
		{Name: mapKin, Key: typeAddr, Data: nftables.TypeVerdict, Elements: kin},
	}}
	r.Chains = slices.Concat(c.chains(f, remember), kinChains, baseChains(f, client))
	return r
}

// kinOf returns a chain for each task that shares networks with its clients, which applies
// then to their packets. Tasks with the same subnets share one.
func kinOf(shared []lb.SharedNetwork, then []expr.Any) (netkit.Elements, []netkit.Chain) {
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

// baseChains returns the chains that do not depend on services.
func baseChains(f netkit.Family, client netip.Addr) []netkit.Chain {
	// Whether an address is the host's takes a route lookup, so it is asked once.
	toHost := netkit.Rule{Why: "the host's addresses serve published ports", Exprs: netkit.Join(netkit.DestLocal(), netkit.Goto("published"))}
	return []netkit.Chain{
		{Name: chainNone},
		{Name: "kin", Rules: []netkit.Rule{{
			Why: "by the task", Exprs: []expr.Any{f.Dest(netkit.Reg0), netkit.Continue(mapKin)},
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
					Exprs: netkit.Join(f.PairIn(setLoops), netkit.SourceNAT(f.Gateway())),
				},
				{
					// It would answer a datagram on the network that they share, from an
					// address that the client did not use.
					Why:   "a task that shares a network with the client",
					Exprs: netkit.Join(netkit.FromContainer(), netkit.IsProto(unix.IPPROTO_UDP), netkit.Jump("kin")),
				},
				{Why: "127.0.0.1 means another host to the container", Exprs: netkit.Join(f.SourceLoopback(), netkit.SourceNAT(client))},
				{
					// The other node may have the same address, for example on a bridge.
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

// portKey loads the key of a published port, and portKeyAt that of one which is open on one address.
func portKey() []expr.Any {
	return []expr.Any{netkit.Proto(netkit.Reg0), netkit.DestPort(netkit.Reg0 + 1)}
}

func portKeyAt(f netkit.Family) []expr.Any {
	proto := f.After(netkit.Reg0)
	return []expr.Any{f.Dest(netkit.Reg0), netkit.Proto(proto), netkit.DestPort(proto + 1)}
}

// found matches if a set has the key that was loaded.
func found(set string) []expr.Any {
	return []expr.Any{&expr.Lookup{SourceRegister: netkit.Reg0, SetName: set}}
}

// noLoopback excludes what comes in from outside for the host's loopback addresses. The kernel would
// drop it, but only after the mesh has redirected it: a neighbor that sends it here would reach what
// is published for this host alone. With IPv6, it drops it before.
func noLoopback(f netkit.Family) []netkit.Rule {
	if f == netkit.IPv6 {
		return nil
	}
	return []netkit.Rule{{Why: "loopback addresses are for the host itself", Exprs: netkit.Join(f.DestLoopback(), netkit.Return())}}
}

// exceptLocalServices excludes addresses of this host that do not serve published ports:
// the containers' DNS server, and the loopback addresses other than 127.0.0.1, where the
// host's own resolver may be. Of IPv6, it excludes clients with link-local addresses.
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

// pickForPort chooses one of n backends, which a map has for a key and a number. load loads the key to the
// registers before next.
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

// sentBack changes the source of packets whose next hop is the node that sent them: a node drops packets
// from outside that have its own address as the source. For IPv6, the overlay of that node handles them.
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

// withoutIPv4 lets the daemon of a node with IPv6 alone reach tasks on other nodes, as HTTP routes do. The
// kernel sends from an address such as that of the engine's bridge, which the other node has, too.
func withoutIPv4(f netkit.Family, client netip.Addr) []netkit.Rule {
	if client != api.NoIPv4 {
		return nil
	}
	return []netkit.Rule{{
		Why:   "this host has no IPv4 address of its own",
		Exprs: netkit.Join(netkit.ToTunnel(), f.DestIn(setSubnets), netkit.SourceLocal(), netkit.SourceNAT(client)),
	}}
}

// keepSource rewrites the source to itself. A connection is rewritten only once, so later
// rules of other programs, such as the engine's masquerading of its bridges, leave it
// alone.
func keepSource(f netkit.Family) []expr.Any {
	return []expr.Any{
		f.Source(netkit.Reg0),
		f.NAT(expr.NATTypeSourceNAT),
	}
}
