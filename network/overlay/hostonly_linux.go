package overlay

import (
	"fmt"
	"net"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/network/netkit"
)

// Containers need IPv6 forwarding on the host. But a host that did not forward IPv6 before must not become a
// router between its own interfaces. For IPv4, container engines prevent that when they enable forwarding.

// hostOnlyName is the nftables table that drops forwarded IPv6 packets that are unrelated to containers. The
// table exists only while shoal is the reason that forwarding is enabled, so it also records that fact for
// the next daemon.
const hostOnlyName = "shoal_host"

// engineBridges are the container engine's bridges that have the same name on every host.
var engineBridges = []string{"docker0", "docker_gwbridge"}

// hostOnly limits IPv6 forwarding to container traffic on a host that did not forward IPv6 before shoal enabled it.
type hostOnly struct {
	table *netkit.Table
	asked bool // it has been checked whether a previous daemon enabled forwarding
	ours  bool // shoal enabled IPv6 forwarding
}

func newHostOnly(log *zap.Logger) hostOnly {
	return hostOnly{table: netkit.NewTable(netkit.IPv6, hostOnlyName, log)}
}

// set limits IPv6 forwarding to container traffic if shoal enabled the forwarding. If forward is true, it
// also enables forwarding.
func (h *hostOnly) set(bridges []string, forward bool) (err error) {
	if err := h.ask(); err != nil || !netkit.HasIPv6() {
		return err
	}
	if forward && !h.ours {
		on, err := netkit.ForwardsIPv6()
		if err != nil {
			return err
		}
		h.ours = !on
	}
	if h.ours {
		if err := h.table.Set(hostOnlyRuleset(bridges)); err != nil {
			return fmt.Errorf("limit IPv6 forwarding to container traffic: %w", err)
		}
	}
	if !forward {
		return nil
	}
	return netkit.ForwardIPv6()
}

// ask checks whether a previous daemon enabled IPv6 forwarding.
func (h *hostOnly) ask() (err error) {
	if h.asked || !netkit.HasIPv6() {
		return nil
	}
	h.ours, err = h.table.Exists()
	h.asked = err == nil
	return err
}

// clear disables IPv6 forwarding again if shoal enabled it. If the engine has meanwhile created IPv6
// networks, which need forwarding, both the forwarding and the table stay until the host restarts.
func (h *hostOnly) clear(bridges []string) error {
	if err := h.ask(); err != nil || !h.ours {
		return err
	}
	for _, name := range append(bridges, engineBridges...) {
		if hasIPv6(name) {
			return nil
		}
	}
	if err := netkit.Sysctl("0", "net", "ipv6", "conf", "all", "forwarding"); err != nil {
		return err
	}
	h.ours = false
	return h.table.Clear()
}

// hasIPv6 reports whether an interface exists and has a global unicast IPv6 address.
func hasIPv6(name string) bool {
	link, err := net.InterfaceByName(name)
	if err != nil {
		return false
	}
	addrs, _ := link.Addrs() // The interface may have been removed in the meantime.
	return slices.ContainsFunc(addrs, func(a net.Addr) bool {
		at, ok := a.(*net.IPNet)
		return ok && at.IP.To4() == nil && at.IP.IsGlobalUnicast()
	})
}

func hostOnlyRuleset(bridges []string) *netkit.Ruleset {
	names := netkit.Elements{}
	for _, all := range [][]string{engineBridges, bridges} {
		for _, b := range all {
			names.Add(netkit.Element{Key: netkit.IfaceKey(b)})
		}
	}
	var rules []netkit.Rule
	accept := func(why string, match ...[]expr.Any) {
		for _, m := range match {
			rules = append(rules, netkit.Rule{Why: why, Exprs: netkit.Join(m, netkit.Return())})
		}
	}
	for _, key := range []expr.MetaKey{expr.MetaKeyIIFNAME, expr.MetaKeyOIFNAME} {
		name := &expr.Meta{Key: key, Register: netkit.Reg0}
		accept("the engine's own networks", engineNamed(name), []expr.Any{name, &expr.Lookup{SourceRegister: netkit.Reg0, SetName: setBridges}})
	}
	return &netkit.Ruleset{
		Table: hostOnlyName,
		Sets:  []netkit.Set{{Name: setBridges, Key: nftables.TypeIFName, Elements: names}},
		Chains: []netkit.Chain{
			{Name: "others", Rules: append(rules, netkit.Rule{Why: "shoal turned on forwarding for containers alone", Exprs: netkit.Drop()})},
			{
				Name: "forward", Type: nftables.ChainTypeFilter, Hook: nftables.ChainHookForward, Priority: prioFilter,
				Rules: []netkit.Rule{{
					Why:   "neither from nor to containers or other nodes",
					Exprs: netkit.Join(notOurs(expr.MetaKeyIIFNAME), notOurs(expr.MetaKeyOIFNAME), netkit.Goto("others")),
				}},
			},
		},
	}
}

// notOurs matches interfaces that are neither a container interface nor a tunnel. Every forwarded packet
// reaches this match, so it loads the interface name only once for both comparisons.
func notOurs(name expr.MetaKey) []expr.Any {
	return []expr.Any{
		&expr.Meta{Key: name, Register: netkit.Reg0},
		&expr.Cmp{Op: expr.CmpOpNeq, Register: netkit.Reg0, Data: []byte(netkit.IfacePrefix)},
		&expr.Cmp{Op: expr.CmpOpNeq, Register: netkit.Reg0, Data: []byte(netkit.Tunnel)},
	}
}

// engineNamed matches the names that engines generate for bridges, including bridges that are created later.
// Such a name is "br-" followed by twelve digits, which is the maximum length of an interface name.
func engineNamed(name expr.Any) []expr.Any {
	const prefix = "br-"
	begins, last := make([]byte, 16), make([]byte, 16)
	copy(begins, "\xff\xff\xff")
	last[14] = 0xff
	only := func(mask []byte) expr.Any {
		return &expr.Bitwise{SourceRegister: netkit.Reg0, DestRegister: netkit.Reg0, Len: 16, Mask: mask, Xor: make([]byte, 16)}
	}
	return []expr.Any{
		name, only(begins), &expr.Cmp{Op: expr.CmpOpEq, Register: netkit.Reg0, Data: []byte(netkit.IfaceKey(prefix))},
		name, only(last), &expr.Cmp{Op: expr.CmpOpNeq, Register: netkit.Reg0, Data: make([]byte, 16)},
	}
}
