package overlay

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/google/nftables"

	"github.com/shoal-cluster/shoal/network/netkit"
)

// setConfined has the addresses of the tasks that may not open outbound connections.
const setConfined = "confined"

// outboundRules returns the set and the chains that enforce api.OutboundLabel. A node without such tasks has none.
func outboundRules(s State) ([]netkit.Set, []netkit.Chain) {
	if len(s.Confined) == 0 {
		return nil, nil
	}
	f, tasks := s.Family, netkit.Elements{}
	for _, addr := range s.Confined {
		if netkit.FamilyOf(addr) == f {
			tasks.Add(netkit.Element{Key: netkit.AddrKey(addr)})
		}
	}
	// These hooks come after the mesh has redirected a connection. Unlike prerouting, they can reject it on all kernels, so
	// that an application does not wait for a timeout.
	check := []netkit.Rule{{
		Why:   "first packets of tasks without outbound connections",
		Exprs: netkit.Join(netkit.New(), f.SourceIn(setConfined), netkit.FromContainer(), netkit.Goto("confined")),
	}}
	return []netkit.Set{{Name: setConfined, Key: f.AddrType(), Elements: tasks}}, []netkit.Chain{
		{
			Name: "confined",
			Rules: slices.Concat(
				f.Reject("no connections to published ports", f.DestIn(setIngress)),
				f.Reject("no connections out of the cluster's networks", netkit.Join(f.DestNotIn(setSubnets), f.NotToGateway())),
			),
		},
		{Name: "confine_forward", Type: nftables.ChainTypeFilter, Hook: nftables.ChainHookForward, Priority: prioFilter, Rules: check},
		{Name: "confine_input", Type: nftables.ChainTypeFilter, Hook: nftables.ChainHookInput, Priority: prioFilter, Rules: check},
	}
}

// checkConfined returns an error if the task at an address may not open outbound connections, and the firewall does not
// prevent them yet.
func (o *Overlay) checkConfined(task netip.Addr) error {
	state := o.state.Load()
	if state == nil || !slices.Contains(confinedAddresses(state), task) {
		return nil
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if !slices.Contains(o.confined, task) {
		return fmt.Errorf("the firewall does not block the outbound connections of %s yet", task)
	}
	return nil
}
