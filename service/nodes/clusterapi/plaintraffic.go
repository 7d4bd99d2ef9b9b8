package clusterapi

import (
	"fmt"
	"net/netip"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
)

// checkPlainTraffic rejects a node that joins a cluster without WireGuard if either end of one of its tunnels would be
// a public IP address. Clusters without ProtectsPublicTraffic, and clusters that decline WireGuard, accept such a node.
func checkPlainTraffic(v *store.View, joining api.NodeAddrs) error {
	if cl := v.Cluster(); !cl.ProtectsPublicTraffic || api.DeclinesWireGuard(cl.Spec.Labels) {
		return nil
	}
	const otherwise = ", or join with a private IP address in --data-path-addr"
	if api.Public(joining.DataPath) {
		return refusePlainTraffic("this machine", joining.DataPath, otherwise)
	}
	for n := range v.Nodes.All() {
		if n.HasLeft() {
			continue
		}
		if own := n.Addrs().TunnelTo(joining); api.Public(own) {
			return refusePlainTraffic("this machine", own, "")
		}
		if other := joining.TunnelTo(n.Addrs()); api.Public(other) {
			return refusePlainTraffic("node "+control.NodeName(v, n.ID), other, "")
		}
	}
	return nil
}

func refusePlainTraffic(owner string, public netip.Addr, otherwise string) error {
	return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(
		`%s has the public data path address %s, and the swarm does not encrypt the traffic between its nodes: `+
			`run "shoal swarm update --wireguard" on a manager and join again%s; `+
			`to allow unencrypted traffic instead, run "shoal swarm update --wireguard=false"`, owner, public, otherwise))
}

// checkWireGuardLabel rejects the label that declines WireGuard in a cluster that has a WireGuard network.
func checkWireGuardLabel(u api.Underlay, labels map[string]string) error {
	if u.On() && api.DeclinesWireGuard(labels) {
		return control.Invalid("--wireguard=false (label %s): the swarm uses WireGuard, which cannot be turned off", api.WireGuardLabel)
	}
	return nil
}
