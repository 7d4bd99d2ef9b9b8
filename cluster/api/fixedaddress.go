package api

import (
	"net/netip"
	"strings"

	"github.com/docker/docker/api/types/swarm"
)

// FixedAddressOption is the driver option with which a service asks for an IPv4 address on one of its networks. On an
// overlay network, that address becomes the service's virtual IP as soon as it is free, so it outlasts updates and moves.
// On a node-local network, the task in the first slot gets it.
const FixedAddressOption = "com.shoal.ipv4-address"

// FixedAddressesLabel is the network label that lists, separated by commas, the addresses that services will ask for with
// FixedAddressOption. Others get these addresses only when the network has no other free address.
const FixedAddressesLabel = "com.shoal.fixed-addresses"

// FixedAddress returns the address that a service asks for on a network, or the zero address.
func FixedAddress(a swarm.NetworkAttachmentConfig) netip.Addr {
	text, ok := a.DriverOpts[FixedAddressOption]
	if !ok {
		return netip.Addr{}
	}
	addr, err := netip.ParseAddr(text)
	if err != nil || !addr.Is4() {
		return netip.Addr{}
	}
	return addr
}

// FixedAddresses returns the valid addresses in the network's FixedAddressesLabel.
func (n *Network) FixedAddresses() (all []netip.Addr) {
	for text := range strings.SplitSeq(n.Spec.Labels[FixedAddressesLabel], ",") {
		if addr, err := netip.ParseAddr(text); err == nil {
			all = append(all, addr)
		}
	}
	return all
}
