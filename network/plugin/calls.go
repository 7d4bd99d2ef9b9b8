package plugin

import (
	"net/netip"

	"github.com/shoal-cluster/shoal/cluster/rpc"
)

// Calls to the leader for the addresses of standalone containers.
var (
	AttachCall = rpc.Call[Place, netip.Prefix]{
		Path: "/shoal/attach", Who: rpc.Nodes, Where: rpc.Leader, Unreadable: "unreadable request for an address",
	}
	DetachCall = rpc.Call[Place, rpc.None]{
		Path: "/shoal/detach", Who: rpc.Nodes, Where: rpc.Leader, Unreadable: "unreadable request for an address",
	}
	NameCall = rpc.Call[NamedPlace, rpc.None]{
		Path: "/shoal/name", Who: rpc.Nodes, Where: rpc.Leader, Unreadable: "unreadable name of a container",
	}
)

// Place is an IP address on a specific network.
type Place struct {
	NetworkID string
	Addr      netip.Addr
}

// NamedPlace is an IP address on a network, with the DNS names of the container that has the address.
type NamedPlace struct {
	Place
	Names []string
}
