package overlay

import (
	"fmt"
	"hash/fnv"
	"slices"

	"github.com/google/nftables"

	"shoal/network/netkit"
	"shoal/network/wireguard"
)

// tableName is our nftables table, of each family.
const tableName = "shoal_overlay"

const (
	setSubnets  = "subnets"  // every address of every network
	mapNetworks = "networks" // address -> chain for its network
	mapNumbers  = "numbers"  // address -> number of its network
	mapSenders  = "senders"  // address -> chain that checks it as the sender of another node's packet
	setListed   = "listed"   // networks whose tasks elsewhere all have a route
	setInternal = "internal" // internal networks
	setOutgoing = "outgoing" // networks with access to the outside
	setBridges  = "bridges"  // the engine's own bridges
	setIngress  = "ingress"  // networks that published ports lead to
	setEnds     = "ends"     // addresses of other nodes' tunnel ends
	setPort     = "port"     // UDP port of the tunnel
	mapEntries  = "entries"  // MAC of a node's tunnel end -> its mark

	setEncrypted = "encrypted" // networks that no packet enters or leaves unencrypted
	setGrounds   = "grounds"   // where these may have subnets that this node does not know yet
)

// Our filter chains run before the host's own rules at the same hook. Connections are
// checked after conntrack and before the mesh redirects them.
var (
	prioRaw    = *nftables.ChainPriorityRaw
	prioTrack  = *nftables.ChainPriorityMangle
	prioFilter = *nftables.ChainPriorityRef(-10)
	prioSNAT   = *nftables.ChainPriorityNATSource
	prioMesh   = *nftables.ChainPriorityRef(80) // before the mesh decides which clients keep their address
)

// ruleset returns the firewall for a state, in its family. bridges are the names of the engine's own
// bridges.
func ruleset(s State, bridges []string) *netkit.Ruleset {
	f := s.Family
	networks, numbers, within := isolated(f, s.Networks)
	senders, arrive := checked(s.Networks)
	names := netkit.Elements{}
	for _, b := range bridges {
		names.Add(netkit.Element{Key: netkit.IfaceKey(b)})
	}
	ends, entries, port := netkit.Elements{}, netkit.Elements{}, netkit.Elements{}
	for _, p := range s.Tunnel.Peers {
		entries.Add(netkit.Element{Key: string(netkit.TunnelMAC(p.identity())), Data: netkit.IndexKey(p.Mark)})
		entries.Add(netkit.Element{Key: string(netkit.EncryptedMAC(p.identity())), Data: netkit.IndexKey(p.Mark)})
		if f == netkit.IPv6 && s.Tunnel.overIPv6() { // the encrypted tunnel has the same port, inside of WireGuard's
			for _, k := range []wireguard.Key{p.Key, p.Next, p.Last} {
				ends.Add(netkit.Element{Key: netkit.AddrKey(wireguard.Address(k))})
			}
		}
		if netkit.FamilyOf(p.Addr) != f {
			continue // the tunnel's own packets are of the other family
		}
		ends.Add(netkit.Element{Key: netkit.AddrKey(p.Addr)})
		if p.Also.Is4() && f == netkit.IPv4 {
			ends.Add(netkit.Element{Key: netkit.AddrKey(p.Also)})
		}
		port = netkit.Elements{}
		port.Add(netkit.Element{Key: netkit.PortKey(s.Tunnel.Port)[:2]})
	}
	var clients []netkit.Chain
	if s.HidesClients {
		clients = engineClients(f, s.Host)
	}
	return &netkit.Ruleset{
		Table: tableName,
		Sets: slices.Concat(daemonSets(f, s.Daemons), []netkit.Set{
			{Name: setSubnets, Key: f.AddrType(), Interval: true, Elements: netkit.Subnets(s.subnets(all))},
			{Name: mapNetworks, Key: f.AddrType(), Data: nftables.TypeVerdict, Interval: true, Elements: networks},
			{Name: mapNumbers, Key: f.AddrType(), Data: nftables.TypeMark, Interval: true, Elements: numbers},
			{Name: mapSenders, Key: f.AddrType(), Data: nftables.TypeVerdict, Interval: true, Elements: senders},
			{Name: setListed, Key: f.AddrType(), Interval: true, Elements: netkit.Subnets(s.subnets(listed))},
			{Name: setInternal, Key: f.AddrType(), Interval: true, Elements: netkit.Subnets(s.subnets(internal))},
			{Name: setOutgoing, Key: f.AddrType(), Interval: true, Elements: netkit.Subnets(s.subnets(outgoing))},
			{Name: setIngress, Key: f.AddrType(), Interval: true, Elements: netkit.Subnets(s.subnets(ingress))},
			{Name: setEncrypted, Key: f.AddrType(), Interval: true, Elements: netkit.Subnets(s.subnets(encrypted))},
			{Name: setGrounds, Key: f.AddrType(), Interval: true, Elements: netkit.Subnets(s.grounds())},
			{Name: setBridges, Key: nftables.TypeIFName, Elements: names},
			{Name: setEnds, Key: f.AddrType(), Elements: ends},
			{Name: setPort, Key: nftables.TypeInetService, Elements: port},
			{Name: mapEntries, Key: nftables.TypeEtherAddr, Data: nftables.TypeMark, Elements: entries},
		}),
		Chains: slices.Concat(within, arrive, antiSpoofChains(f), isolationChains(f), forwardChains(f), inputChains(f), postroutingChains(f), clients, ownClients(f, s.Host)),
	}
}

// isolated returns what keeps packets within their network: maps from subnets to the chain
// for a network and to its number, and these chains. A chain for each network compares
// numbers, because nftables before Linux 6.13 cannot compare two values of a packet. A
// number depends on the network's ID, so that others can come and go without changing it.
func isolated(f netkit.Family, all []Network) (networks, numbers netkit.Elements, within []netkit.Chain) {
	networks, numbers = netkit.Elements{}, netkit.Elements{}
	taken := map[uint32]bool{}
	for _, n := range all {
		h := fnv.New32a()
		_, _ = h.Write([]byte(n.ID))
		i := h.Sum32()
		for taken[i] {
			i++
		}
		taken[i] = true
		c := netkit.Chain{Name: fmt.Sprintf("within_%08x", i), Rules: []netkit.Rule{
			{Why: "within the network", Exprs: netkit.Join(toNetwork(f, i), netkit.Return())},
			{Why: "tasks and virtual addresses of other networks", Exprs: netkit.Drop()},
		}}
		within = append(within, c)
		for _, p := range n.Subnets {
			networks.AddSubnet(p, netkit.Element{Goto: c.Name})
			numbers.AddSubnet(p, netkit.Element{Data: netkit.IndexKey(i)})
		}
	}
	return networks, numbers, within
}
