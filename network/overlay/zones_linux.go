package overlay

import (
	"errors"
	"fmt"

	"github.com/google/nftables"
	"go.uber.org/zap"
	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/network/netkit"
)

// zonesName is the nftables table that assigns conntrack zones. It is a separate table because open
// connections depend on it: a packet that does not get its zone matches no existing connection.
const zonesName = "shoal_zones"

const mapZones = "zones" // maps the MAC address of a node's tunnel endpoint to that node's conntrack zone

// zones returns the ruleset that puts connections into a separate conntrack zone for each node that they
// entered by. A client may use the same source port toward two nodes, as a load balancer in front of them
// does all the time. If both nodes redirect to the same task, only the zone distinguishes the two
// connections. Replies have no zone, so conntrack gives the second connection a different source port before
// the task sees it.
func zones(peers []Peer) *netkit.Ruleset {
	elements := netkit.Elements{}
	for _, p := range peers {
		// Traffic for published ports can use either the unencrypted or the encrypted tunnel.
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

// setZones configures the conntrack zones. If the kernel does not support zones, it logs a warning and
// continues without them. Two connections from the same client may then collide, as in any routing mesh
// without zones.
func (t *tables) setZones(peers []Peer) error {
	err := t.zones.Set(zones(peers))
	if errors.Is(err, unix.EOPNOTSUPP) {
		if !t.zoneless {
			t.zoneless = true
			t.clients.log.Warn(
				"this kernel has no connection tracking zones (NF_CONNTRACK_ZONES); a client that uses one port towards two nodes may lose a connection",
				zap.Error(err),
			)
		}
		return nil
	}
	if err != nil {
		return fmt.Errorf("set zones: %w", err)
	}
	return nil
}
