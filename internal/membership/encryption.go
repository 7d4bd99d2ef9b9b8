package membership

import (
	"fmt"
	"net/netip"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// publicDataPath returns the data path address that the first node of a new cluster would have without WireGuard, if
// that address is public and the request leaves the choice open. Such a cluster gets a WireGuard network. In all other
// cases, it returns the zero address.
func publicDataPath(req api.InitRequest, system []local) (netip.Addr, error) {
	if req.WireGuard != nil || api.DeclinesWireGuard(req.Spec.Labels) {
		return netip.Addr{}, nil
	}
	id, err := addresses(req.ListenAddr, req.AdvertiseAddr, req.DataPathAddr, system)
	if path := id.Addrs().DataPath; err == nil && api.Public(path) {
		return path, nil
	}
	return netip.Addr{}, err
}

// explainDefaultWireGuard adds to an error why the new cluster was to have a WireGuard network, and how to do without it.
// public is the result of publicDataPath. If it is the zero address, the error stays as it is.
func explainDefaultWireGuard(err error, public netip.Addr) error {
	if !public.IsValid() {
		return err
	}
	return fmt.Errorf("%w\nThe new swarm uses WireGuard, because %s is a public IP address. To do without WireGuard, "+
		"use a private IP address with --advertise-addr, or accept unencrypted traffic with shoal's option --wireguard=false", err, public)
}
