package overlay

import (
	"errors"
	"fmt"

	"github.com/google/nftables"
	"go.uber.org/zap"
	"golang.org/x/sys/unix"

	"shoal/network/netkit"
)

// zonesName is the nftables table of the conntrack zones. It is a table of its own because
// connections depend on it: a packet without its zone belongs to none of them.
const zonesName = "shoal_zones"

const mapZones = "zones" // MAC of a node's tunnel end -> its zone

// zones separates connections by the node that they came in by. A client may use one source
// port towards two nodes, as a load balancer in front of them does all the time. If both
// nodes redirect to the same task, nothing else distinguishes the connections. Replies have
// no zone, so connection tracking gives the second connection another source port before
// the task sees it.
func zones(peers []Peer) *netkit.Ruleset {
	elements := netkit.Elements{}
	for _, p := range peers {
		// Published ports use one of the two tunnels.
		elements.Add(netkit.Element{Key: string(netkit.TunnelMAC(p.identity())), Data: netkit.ZoneData(p.Zone)})
		elements.Add(netkit.Element{Key: string(netkit.EncryptedMAC(p.identity())), Data: netkit.ZoneData(p.Zone)})
	}
	return &netkit.Ruleset{
		Table: zonesName,
		Sets:  []netkit.Set{{Name: mapZones, Key: nftables.TypeEtherAddr, Data: nftables.TypeMark, Elements: elements}},
		Chains: []netkit.Chain{{
			Name: "entry", Type: nftables.ChainTypeFilter, Hook: nftables.ChainHookPrerouting, Priority: prioRaw,
			Rules: []netkit.Rule{{
				Why:   "each node's connections are a zone",
				Exprs: netkit.Join(netkit.FromTunnel(), sentBy(mapZones)),
				Raw:   netkit.OriginalZone(),
			}},
		}},
	}
}

// setZones does without zones if the kernel has none. Two connections of a client may then
// collide, as in any such mesh.
func (t *tables) setZones(peers []Peer) error {
	err := t.zones.Set(zones(peers))
	if errors.Is(err, unix.EOPNOTSUPP) {
		if !t.zoneless {
			t.zoneless = true
			t.clients.log.Warn("this kernel has no connection tracking zones (NF_CONNTRACK_ZONES); a client that uses one port towards two nodes may lose a connection", zap.Error(err))
		}
		return nil
	}
	if err != nil {
		return fmt.Errorf("set zones: %w", err)
	}
	return nil
}
