package overlay

import (
	"bytes"
	"fmt"
	"net"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/network/netkit"
)

// Differences lists the parts of the desired network state that are missing from the kernel. It does not list
// extra configuration. It repairs nothing, which is the job of Run. A difference that persists is therefore
// something that Run cannot repair or that another program keeps causing.
func (o *Overlay) Differences() ([]string, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.want == nil {
		return nil, nil
	}
	out, err := o.differs()
	if err != nil {
		return nil, err
	}
	six, err := o.six.differs()
	if err != nil {
		return nil, err
	}
	out = append(out, six...)
	routes, err := localRoutes(o.want.held())
	if err != nil {
		return nil, err
	}
	sixth, err := localRoutes(o.want.ipv6().held())
	if err != nil {
		return nil, err
	}
	routes = append(routes, sixth...)
	s := *o.want
	if s.Tunnel, err = s.Tunnel.reachable(); err != nil {
		return nil, err
	}
	for _, name := range plainTunnels {
		plain, err := s.over(name).plainEnd(name)
		if err != nil {
			return nil, err
		}
		more, text, err := endDiffers(name, plain, s.through(name))
		if err != nil || text != "" {
			return nonEmpty(out, text), err // Stop here: if the tunnel device is missing, its routes are missing too.
		}
		out, routes = append(out, more.lost...), append(routes, more.routes...)
	}
	if o.wire != nil && s.encrypts() {
		more, text, err := o.encryptedDiffers(s)
		if err != nil {
			return out, err
		}
		out = append(nonEmpty(out, text), more.lost...)
		routes = append(routes, more.routes...)
	}
	lost, err := missingRoutes(routes)
	if err != nil {
		return nil, err
	}
	out = append(out, lost...)
	n, err := countMissingRules(netkit.IPv4, returnRules(s))
	if err == nil && len(s.IPv6) > 0 {
		var more int
		more, err = countMissingRules(netkit.IPv6, returnRules(s))
		n += more
	}
	if n > 0 {
		out = append(out, fmt.Sprintf("%d routing rules for replies to other nodes are missing", n))
	}
	return out, err
}

func nonEmpty(list []string, text string) []string {
	if text == "" {
		return list
	}
	return append(list, text)
}

// tunnelDiff lists the entries that are missing from an existing tunnel, and the routes that the tunnel should have.
type tunnelDiff struct {
	lost   []string
	routes []netlink.Route
}

// encryptedDiffers compares the encrypted tunnel in the kernel with the desired state, as endDiffers does for
// any tunnel.
func (o *Overlay) encryptedDiffers(s State) (w tunnelDiff, text string, err error) {
	mtu, err := s.Tunnel.wireMTU()
	if err != nil {
		return w, err.Error(), nil
	}
	lower, err := findTunnel(netkit.WireGuard)
	if err != nil {
		return w, "", err
	}
	if lower == nil {
		return w, "WireGuard's device " + netkit.WireGuard + " is missing: encrypted networks are cut off from other nodes", nil
	}
	return endDiffers(netkit.EncryptedTunnel, s.encryptedEnd(lower.Attrs().Index, mtu), s.traffic(true))
}

func endDiffers(name string, want *end, through traffic) (w tunnelDiff, text string, err error) {
	if want == nil {
		return w, "", nil
	}
	link, err := findTunnel(name)
	if err != nil {
		return w, "", err
	}
	if text := tunnelDiffers(want.device, link); text != "" {
		return w, text, nil
	}
	for _, f := range want.carries {
		w.routes = append(w.routes, through.routes(f, link.Attrs().Index)...)
	}
	w.lost, err = missingNeighbors(want, link)
	return w, "", err
}

func tunnelDiffers(want *netlink.Vxlan, link netlink.Link) string {
	name := "tunnel " + want.Name
	switch {
	case link == nil:
		return name + " is missing: tasks on other nodes cannot be reached through it"
	case !sameDevice(link, want) || !link.(*netlink.Vxlan).SrcAddr.Equal(want.SrcAddr):
		return name + " has the wrong configuration"
	case link.Attrs().Flags&net.FlagUp == 0:
		return name + " is down"
	case link.Attrs().MTU != want.MTU:
		return fmt.Sprintf("%s has MTU %d, not %d", name, link.Attrs().MTU, want.MTU)
	case !bytes.Equal(link.Attrs().HardwareAddr, want.HardwareAddr):
		return fmt.Sprintf("%s has the MAC address %s, not %s", name, link.Attrs().HardwareAddr, want.HardwareAddr)
	}
	return ""
}

func missingNeighbors(e *end, link netlink.Link) ([]string, error) {
	type entries struct {
		family int
		want   map[place]bool
		what   string
	}
	all := []entries{{unix.AF_BRIDGE, e.forwarding(), "forwarding entry"}}
	for _, f := range e.carries {
		all = append(all, entries{int(f), e.neighbors(f), "neighbor"})
	}
	var out []string
	for _, of := range all {
		have, err := listNeighs(link, of.family)
		if err != nil {
			return nil, err
		}
		for at := range of.want {
			if _, ok := have[at]; !ok {
				out = append(out, fmt.Sprintf("the %s %s of tunnel %s is missing", of.what, at.ip, e.device.Name))
			}
		}
	}
	return out, nil
}

// maxNamed is the maximum number of missing routes that are listed individually.
const maxNamed = 3

func missingRoutes(want []netlink.Route) ([]string, error) {
	filter := netlink.Route{Protocol: netkit.RouteProtocol}
	have, err := netkit.Dump(func() ([]netlink.Route, error) {
		return netlink.RouteListFiltered(netlink.FAMILY_ALL, &filter, netlink.RT_FILTER_PROTOCOL|netlink.RT_FILTER_TABLE)
	})
	if err != nil {
		return nil, fmt.Errorf("list routes: %w", err)
	}
	known := map[routeID]netlink.Route{}
	for _, r := range have {
		known[idOf(r)] = r
	}
	var out []string
	lost := 0
	for _, r := range want {
		id := idOf(r)
		if h, ok := known[id]; ok && h.LinkIndex == r.LinkIndex && h.Gw.Equal(r.Gw) && h.Type == r.Type {
			continue
		}
		if lost++; lost <= maxNamed {
			out = append(out, fmt.Sprintf("the route to %s is missing", id.dst))
		}
	}
	if lost > maxNamed {
		out = append(out, fmt.Sprintf("%d more routes are missing", lost-maxNamed))
	}
	return out, nil
}

func countMissingRules(f netkit.Family, want map[rule]bool) (int, error) {
	have, err := netkit.Dump(func() ([]netlink.Rule, error) { return netlink.RuleList(int(f)) })
	if err != nil {
		return 0, fmt.Errorf("list routing rules: %w", err)
	}
	missing, _ := diffRules(have, want)
	return len(missing), nil
}

// RuleForReplies returns the "ip rule add" arguments for a rule that lets reply packets skip another
// program's routing rule with the given priority and continue at shoal's rules. It returns "" if shoal's
// rules come first anyway.
func RuleForReplies(priority int) string {
	if priority > prefPeers {
		return ""
	}
	return fmt.Sprintf("not fwmark 0/%#x goto %d", netkit.MarkMask, prefPast)
}
