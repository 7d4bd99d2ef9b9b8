package overlay

import (
	"fmt"
	"hash/fnv"
	"slices"

	"github.com/google/nftables"

	"github.com/shoal-cluster/shoal/network/netkit"
	"github.com/shoal-cluster/shoal/network/wireguard"
)

// tableName is the name of the overlay's nftables table, for both IPv4 and IPv6.
const tableName = "shoal_overlay"

const (
	setSubnets  = "subnets"  // the subnets of all cluster networks
	mapNetworks = "networks" // maps an address to the chain for its network
	mapNumbers  = "numbers"  // maps an address to the number of its network
	mapSenders  = "senders"  // maps a source address to the chain that validates it in packets from other nodes
	setListed   = "listed"   // subnets of networks in which this node has a route to every remote task
	setInternal = "internal" // subnets of internal networks
	setOutgoing = "outgoing" // subnets of networks with outbound access
	setBridges  = "bridges"  // the container engine's local bridges
	setIngress  = "ingress"  // subnets of ingress networks, which carry the traffic of published ports
	setEnds     = "ends"     // IP addresses of the tunnel endpoints of other nodes
	setPort     = "port"     // UDP port of the tunnel
	mapEntries  = "entries"  // maps the MAC address of a node's tunnel endpoint to that node's firewall mark

	setEncrypted = "encrypted" // subnets of encrypted networks, whose packets must never travel unencrypted
	setGrounds   = "grounds"   // ranges in which encrypted networks may have new subnets that this node does not know yet
)

// The overlay's filter chains run before the host's own rules at the same hook. Connections are checked after
// conntrack and before the routing mesh redirects them.
var (
	prioRaw    = *nftables.ChainPriorityRaw
	prioTrack  = *nftables.ChainPriorityMangle
	prioFilter = *nftables.ChainPriorityRef(-10)
	prioSNAT   = *nftables.ChainPriorityNATSource
	prioMesh   = *nftables.ChainPriorityRef(80) // runs before the routing mesh decides which clients keep their source address
)

// ruleset returns the overlay's nftables ruleset for a state, in the state's IP version. bridges are the
// names of the container engine's local bridges.
func ruleset(s State, bridges []string) *netkit.Ruleset {
	f := s.Family
	networks, numbers, within := isolated(f, s.Networks)
	senders, arrive := sourceCheckChains(s.Networks)
	names := netkit.Elements{}
	for _, b := range bridges {
		names.Add(netkit.Element{Key: netkit.IfaceKey(b)})
	}
	ends, entries, port := netkit.Elements{}, netkit.Elements{}, netkit.Elements{}
	for _, p := range s.Tunnel.Peers {
		entries.Add(netkit.Element{Key: string(netkit.TunnelMAC(p.identity())), Data: netkit.IndexKey(p.Mark)})
		entries.Add(netkit.Element{Key: string(netkit.EncryptedMAC(p.identity())), Data: netkit.IndexKey(p.Mark)})
		// The encrypted tunnel uses the same UDP port inside WireGuard, so the peers' WireGuard addresses
		// must be allowed too.
		if f == netkit.IPv6 && s.Tunnel.overIPv6() {
			for _, k := range []wireguard.Key{p.Key, p.Next, p.Last} {
				ends.Add(netkit.Element{Key: netkit.AddrKey(wireguard.Address(k))})
			}
		}
		if netkit.FamilyOf(p.Addr) != f {
			continue // The tunnel to this peer runs over the other IP version.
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
	confinedSets, confinedChains := outboundRules(s)
	return &netkit.Ruleset{
		Table: tableName,
		Sets: slices.Concat(daemonSets(f, s.Daemons), confinedSets, []netkit.Set{
			{Name: setSubnets, Key: f.AddrType(), Interval: true, Elements: netkit.Subnets(s.subnets(all))},
			{Name: mapNetworks, Key: f.AddrType(), Data: nftables.TypeVerdict, Interval: true, Elements: networks},
			{Name: mapNumbers, Key: f.AddrType(), Data: nftables.TypeMark, Interval: true, Elements: numbers},
			{Name: mapSenders, Key: f.AddrType(), Data: nftables.TypeVerdict, Interval: true, Elements: senders},
			{Name: setListed, Key: f.AddrType(), Interval: true, Elements: netkit.Subnets(s.subnets(listed))},
			{Name: setInternal, Key: f.AddrType(), Interval: true, Elements: netkit.Subnets(s.subnets(internal))},
			{Name: setOutgoing, Key: f.AddrType(), Interval: true, Elements: netkit.Subnets(s.subnets(outgoing))},
			{Name: setIngress, Key: f.AddrType(), Interval: true, Elements: netkit.Subnets(s.subnets(ingress))},
			{Name: setEncrypted, Key: f.AddrType(), Interval: true, Elements: netkit.Subnets(s.subnets(encrypted))},
			{Name: setGrounds, Key: f.AddrType(), Interval: true, Elements: netkit.Subnets(s.growthRanges())},
			{Name: setBridges, Key: nftables.TypeIFName, Elements: names},
			{Name: setEnds, Key: f.AddrType(), Elements: ends},
			{Name: setPort, Key: nftables.TypeInetService, Elements: port},
			{Name: mapEntries, Key: nftables.TypeEtherAddr, Data: nftables.TypeMark, Elements: entries},
		}),
		Chains: slices.Concat(within, arrive, antiSpoofChains(f), isolationChains(f), forwardChains(f), inputChains(f), postroutingChains(f), clients,
			ownClients(f, s.Host), routerChains(s), confinedChains),
	}
}

// isolated returns the nftables objects that keep packets within their network: a map from subnets to each
// network's chain, a map from subnets to each network's number, and the chains. Each network has its own
// chain that compares against its number, because nftables before Linux 6.13 cannot compare two values from a
// packet. The number is derived from the network ID, so it does not change when other networks are added or
// removed.
func isolated(f netkit.Family, all []Network) (networks, numbers netkit.Elements, within []netkit.Chain) {
	networks, numbers = netkit.Elements{}, netkit.Elements{}
	taken := hashedNumbers{}
	for _, n := range all {
		i := taken.add(n.ID)
		c := netkit.Chain{Name: fmt.Sprintf("within_%08x", i), Rules: []netkit.Rule{
			{Why: "within the network", Exprs: netkit.Join(destHasNumber(f, mapNumbers, i), netkit.Return())},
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

// hashedNumbers is a set of numbers that are derived from names.
type hashedNumbers map[uint32]bool

// add returns a new number for a name: the hash of the name, or else the next free number.
func (taken hashedNumbers) add(name string) uint32 {
	h := fnv.New32a()
	_, _ = h.Write([]byte(name))
	number := h.Sum32()
	for taken[number] {
		number++
	}
	taken[number] = true
	return number
}
