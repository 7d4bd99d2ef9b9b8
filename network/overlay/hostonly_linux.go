package overlay

import (
	"fmt"
	"net"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"go.uber.org/zap"

	"shoal/network/netkit"
)

// Containers need a host that forwards IPv6. A host that did not forward before must not become a router
// between its own links: engines see to that for IPv4, when they turn on forwarding.

// hostOnlyName is the nftables table that drops what concerns no container. It exists as long as forwarding is
// on because of us, so it also tells the next daemon that.
const hostOnlyName = "shoal_host"

// engineBridges are the bridges of engines that have the same name everywhere.
var engineBridges = []string{"docker0", "docker_gwbridge"}

// hostOnly keeps the host from being a router for others than containers, if it was none.
type hostOnly struct {
	table *netkit.Table
	asked bool // whether an earlier daemon turned on forwarding
	ours  bool // forwarding is on because of us
}

func newHostOnly(log *zap.Logger) hostOnly {
	return hostOnly{table: netkit.NewTable(netkit.IPv6, hostOnlyName, log)}
}

// set keeps the host closed if forwarding is ours. forward turns it on.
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
			return fmt.Errorf("keep the host from routing for others: %w", err)
		}
	}
	if !forward {
		return nil
	}
	return netkit.ForwardIPv6()
}

// ask finds out whether an earlier daemon turned on forwarding.
func (h *hostOnly) ask() (err error) {
	if h.asked || !netkit.HasIPv6() {
		return nil
	}
	h.ours, err = h.table.Exists()
	h.asked = err == nil
	return err
}

// clear turns forwarding off again if it is ours. If the engine has networks with IPv6 by now, which need
// it, all stays until the host restarts.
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

// hasIPv6 reports whether an interface exists and has an IPv6 address that others may know.
func hasIPv6(name string) bool {
	link, err := net.InterfaceByName(name)
	if err != nil {
		return false
	}
	addrs, _ := link.Addrs() // it may be gone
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

// notOurs matches interfaces that are neither a container's nor a tunnel. Every forwarded packet gets here, so
// it copies the name once for both comparisons.
func notOurs(name expr.MetaKey) []expr.Any {
	return []expr.Any{
		&expr.Meta{Key: name, Register: netkit.Reg0},
		&expr.Cmp{Op: expr.CmpOpNeq, Register: netkit.Reg0, Data: []byte(netkit.IfacePrefix)},
		&expr.Cmp{Op: expr.CmpOpNeq, Register: netkit.Reg0, Data: []byte(netkit.Tunnel)},
	}
}

// engineNamed matches the names that engines give to bridges by themselves, also to later ones: br- and
// twelve digits, which is as long as a name can be.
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
