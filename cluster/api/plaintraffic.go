package api

import (
	"maps"

	"github.com/shoal-cluster/shoal/cluster/lib/parse"
)

// WireGuardLabel is the cluster label that allows unencrypted traffic between public IP addresses. Its only valid value
// is false, because turning WireGuard on is a migration and not a setting.
const WireGuardLabel = SettingPrefix + "wireguard"

// DeclinesWireGuard reports whether a cluster's labels allow unencrypted traffic between public IP addresses.
func DeclinesWireGuard(labels map[string]string) bool {
	on, err := parse.Bool(labels[WireGuardLabel])
	return err == nil && !on
}

// ChooseWireGuard makes the new cluster use a WireGuard network with default settings, or none, whatever its addresses are.
func (r *InitRequest) ChooseWireGuard(on bool) {
	if on {
		r.WireGuard = &Underlay{}
		return
	}
	labels := map[string]string{}
	maps.Copy(labels, r.Spec.Labels)
	labels[WireGuardLabel] = "false"
	r.Spec.Labels = labels
}
