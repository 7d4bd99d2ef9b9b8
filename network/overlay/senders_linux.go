package overlay

import (
	"github.com/shoal-cluster/shoal/network/netkit"
)

// sourceCheckChains returns the nftables objects that validate the source address of packets from other nodes: a map
// from subnets to the chain for their kind of network, and those chains.
func sourceCheckChains(all []Network) (netkit.Elements, []netkit.Chain) {
	out := netkit.Elements{}
	for _, n := range all {
		for _, p := range n.Subnets {
			out.AddSubnet(p, netkit.Element{Goto: senderChain(n.Ingress, n.Encrypted).Name})
		}
	}
	return out, []netkit.Chain{
		senderChain(false, false), senderChain(false, true), senderChain(true, false), senderChain(true, true),
	}
}

func senderChain(ingress, encrypted bool) netkit.Chain {
	c := netkit.Chain{Name: "from_task", Rules: []netkit.Rule{{
		Why:   "tasks must live behind the tunnel",
		Exprs: netkit.Join(reversePathFails(), netkit.Drop()),
	}}}
	if ingress {
		// Any task on the ingress network may be a client of a published port, and this node does not have a
		// route to all of them. So only reject source addresses that belong to this node.
		c = netkit.Chain{Name: "from_ingress", Rules: []netkit.Rule{{
			Why:   "tasks of this node do not live behind the tunnel",
			Exprs: netkit.Join(senderIsHere(), netkit.Drop()),
		}}}
	}
	switch {
	case encrypted:
		c.Name += "_encrypted"
		c.Rules = append(c.Rules, netkit.Rule{
			Why:   "nobody writes in the clear for a task of an encrypted network",
			Exprs: netkit.Join(netkit.FromPlainTunnel(), netkit.Drop()),
		})
	// Among unencrypted networks, only the ingress network needs a rule that drops packets from the encrypted
	// tunnel. The tasks of the other unencrypted networks are routed only through the unencrypted tunnel.
	case ingress:
		c.Rules = append(c.Rules, netkit.Rule{
			Why:   "and would be answered in the clear",
			Exprs: netkit.Join(netkit.FromEncryptedTunnel(), netkit.Drop()),
		})
	}
	return c
}
