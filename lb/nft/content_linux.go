package nft

import (
	"maps"
	"slices"
	"strconv"

	"github.com/google/nftables/expr"

	"github.com/shoal-cluster/shoal/lb"
	"github.com/shoal-cluster/shoal/network/netkit"
)

// content holds what services contribute to the nftables table: the elements of each set, keyed by set name,
// and the distinct backend counts. Each distinct backend count needs its own chain.
type content struct {
	elements    map[string]netkit.Elements
	portSizes   map[int]bool
	portAtSizes map[int]bool // the backend counts of ports that are published on a single host IP address
	vipSizes    map[int]bool
}

func contentOf(t lb.Table) content {
	c := content{
		elements: map[string]netkit.Elements{
			mapPorts: {}, mapVIPs: {}, mapPortTo: {}, mapVIPTo: {}, setHairpins: {}, setClosed: {},
			mapPortsAt: {}, mapPortToAt: {}, setClosedAt: {},
		},
		portSizes: map[int]bool{}, portAtSizes: map[int]bool{}, vipSizes: map[int]bool{},
	}
	for _, p := range t.Ports {
		proto, ok := protocols[p.Protocol]
		if !ok {
			continue
		}
		key := netkit.ProtoKey(proto) + netkit.PortKey(p.Published)
		chains, backends, closed, sizes, chain := mapPorts, mapPortTo, setClosed, c.portSizes, portChain
		if p.HostIP.IsValid() {
			key = netkit.AddrKey(p.HostIP) + key
			chains, backends, closed, sizes, chain = mapPortsAt, mapPortToAt, setClosedAt, c.portAtSizes, portAtChain
		}
		n := len(p.Backends)
		if n == 0 {
			c.elements[chains].Add(netkit.Element{Key: key, Goto: chainNone})
			c.elements[closed].Add(netkit.Element{Key: key})
			continue
		}
		sizes[n] = true
		c.elements[chains].Add(netkit.Element{Key: key, Goto: chain(n)})
		for i, b := range p.Backends {
			c.elements[backends].Add(netkit.Element{
				Key: key + netkit.IndexKey(uint32(i)), Data: netkit.AddrKey(b) + netkit.PortKey(p.TargetOf(b)),
			})
		}
	}
	for _, v := range t.VIPs {
		key, n := netkit.AddrKey(v.Addr), len(v.Backends)
		if n == 0 {
			c.elements[mapVIPs].Add(netkit.Element{Key: key, Goto: chainNone})
			continue
		}
		c.vipSizes[n] = true
		c.elements[mapVIPs].Add(netkit.Element{Key: key, Goto: vipChain(n)})
		for i, b := range v.Backends {
			c.elements[mapVIPTo].Add(netkit.Element{Key: key + netkit.IndexKey(uint32(i)), Data: netkit.AddrKey(b)})
		}
	}
	for _, l := range t.Hairpins {
		c.elements[setHairpins].Add(netkit.Element{Key: netkit.AddrKey(l.From) + netkit.AddrKey(l.To)})
	}
	return c
}

func portChain(n int) string   { return "port" + strconv.Itoa(n) }
func portAtChain(n int) string { return "port_at" + strconv.Itoa(n) }
func vipChain(n int) string    { return "vip" + strconv.Itoa(n) }

// chains returns one nftables chain for each distinct backend count. The chain picks one of that many
// backends at random.
func (c content) chains(f netkit.Family, remember []netkit.Timeouts) []netkit.Chain {
	var out []netkit.Chain
	var first []expr.Any
	for _, t := range remember {
		first = append(first, t.Use()...)
	}
	for _, n := range slices.Sorted(maps.Keys(c.portSizes)) {
		out = append(
			out,
			netkit.Chain{
				Name:  portChain(n),
				Rules: []netkit.Rule{{Why: "one of " + strconv.Itoa(n), Exprs: pickForPort(f, n, portKey(), netkit.Reg0+2, mapPortTo, first)}},
			},
		)
	}
	for _, n := range slices.Sorted(maps.Keys(c.portAtSizes)) {
		out = append(
			out,
			netkit.Chain{
				Name:  portAtChain(n),
				Rules: []netkit.Rule{{Why: "one of " + strconv.Itoa(n), Exprs: pickForPort(f, n, portKeyAt(f), f.After(netkit.Reg0)+2, mapPortToAt, first)}},
			},
		)
	}
	for _, n := range slices.Sorted(maps.Keys(c.vipSizes)) {
		out = append(out, netkit.Chain{Name: vipChain(n), Rules: []netkit.Rule{{Why: "one of " + strconv.Itoa(n), Exprs: pickForVIP(f, n, first)}}})
	}
	return out
}
