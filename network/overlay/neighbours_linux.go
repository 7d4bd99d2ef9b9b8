package overlay

import (
	"errors"
	"fmt"
	"net"
	"net/netip"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/network/netkit"
)

// place is a pair of an IP address and its MAC address in a neighbor or forwarding table.
type place struct {
	mac string
	ip  netip.Addr
}

// setForwarding adds the IP address of each remote endpoint to the VXLAN tunnel's forwarding database.
func setForwarding(link netlink.Link, e *end) error {
	stale, err := addNeighs(link, e.forwarding(), neighbor{
		Neigh: netlink.Neigh{Family: unix.AF_BRIDGE, Flags: unix.NTF_SELF, State: unix.NUD_PERMANENT | unix.NUD_NOARP},
		via:   e.device.VtepDevIndex,
	})
	if err != nil {
		return err
	}
	return removeNeighs(link.Attrs().Name, stale)
}

// addNextHops adds a permanent neighbor entry with the MAC address of each next hop. It returns the entries of
// former next hops, which routes may still use.
func addNextHops(link netlink.Link, e *end) (former []neighbor, err error) {
	for _, f := range e.carries {
		stale, err := addNeighs(link, e.neighbors(f), neighbor{Neigh: netlink.Neigh{Family: int(f), State: unix.NUD_PERMANENT}})
		if err != nil {
			return nil, err
		}
		former = append(former, stale...)
	}
	return former, nil
}

func (e *end) forwarding() map[place]bool {
	out := map[place]bool{}
	for _, o := range e.others {
		out[place{o.mac, o.addr}] = true
	}
	return out
}

func (e *end) neighbors(f netkit.Family) map[place]bool {
	out := map[place]bool{}
	for _, o := range e.others {
		hop := o.hop
		if f == netkit.IPv6 {
			hop = ipv6Hop(hop)
		}
		out[place{o.mac, hop}] = true
	}
	return out
}

func listNeighs(link netlink.Link, family int) (map[place]netlink.Neigh, error) {
	have, err := netkit.Dump(func() ([]netlink.Neigh, error) { return netlink.NeighList(link.Attrs().Index, family) })
	if err != nil {
		return nil, fmt.Errorf("list neighbors of %s: %w", link.Attrs().Name, err)
	}
	out := map[place]netlink.Neigh{}
	for _, n := range have {
		a, _ := netip.AddrFromSlice(n.IP)
		out[place{string(n.HardwareAddr), a.Unmap()}] = n
	}
	return out, nil
}

// addNeighs adds the missing entries of want to the tunnel's neighbor table or forwarding database. It returns
// the entries that are no longer wanted.
func addNeighs(link netlink.Link, want map[place]bool, like neighbor) (stale []neighbor, err error) {
	have, err := listNeighs(link, like.Family)
	if err != nil {
		return nil, err
	}
	known := map[netip.Addr]bool{}
	for at := range want {
		known[at.ip] = true
		if n, ok := have[at]; ok && n.State&unix.NUD_PERMANENT != 0 {
			continue
		}
		n := like
		n.LinkIndex, n.IP, n.HardwareAddr = link.Attrs().Index, at.ip.AsSlice(), net.HardwareAddr(at.mac)
		if err := n.set(); err != nil {
			return nil, fmt.Errorf("neighbor %s of %s: %w", at.ip, link.Attrs().Name, err)
		}
	}
	for at, n := range have {
		switch {
		case want[at]:
			continue
		case like.Family != unix.AF_BRIDGE && (known[at.ip] || n.State&unix.NUD_NOARP != 0):
			continue // The entry was already replaced, or it is a multicast entry that the kernel added.
		}
		stale = append(stale, neighbor{n, like.via})
	}
	return stale, nil
}

func removeNeighs(tunnel string, entries []neighbor) error {
	for _, n := range entries {
		if err := n.remove(); err != nil && !errors.Is(err, unix.ENOENT) {
			return fmt.Errorf("remove neighbor %s of %s: %w", n.IP, tunnel, err)
		}
	}
	return nil
}

// neighbor is a neighbor or forwarding entry, extended with the interface that the tunnel's packets to that
// neighbor go out through. The netlink library does not support that attribute.
type neighbor struct {
	netlink.Neigh
	via int
}

func (n neighbor) set() error {
	return n.send(unix.RTM_NEWNEIGH, unix.NLM_F_CREATE|unix.NLM_F_REPLACE)
}

func (n neighbor) remove() error { return n.send(unix.RTM_DELNEIGH, 0) }

func (n neighbor) send(command, flags int) error {
	req := nl.NewNetlinkRequest(command, flags|unix.NLM_F_ACK)
	req.AddData(&netlink.Ndmsg{
		Family: uint8(n.Family), Index: uint32(n.LinkIndex), State: uint16(n.State), Type: uint8(n.Type), Flags: uint8(n.Flags),
	})
	ip := n.IP
	if v4 := ip.To4(); v4 != nil {
		ip = v4
	}
	req.AddData(nl.NewRtAttr(netlink.NDA_DST, ip))
	if n.HardwareAddr != nil {
		req.AddData(nl.NewRtAttr(netlink.NDA_LLADDR, n.HardwareAddr))
	}
	if n.via != 0 {
		req.AddData(nl.NewRtAttr(netlink.NDA_IFINDEX, nl.Uint32Attr(uint32(n.via))))
	}
	_, err := req.Execute(unix.NETLINK_ROUTE, 0)
	return err
}
