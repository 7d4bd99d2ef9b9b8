package nettest

import (
	"errors"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/network/netkit"
)

// WithPrivacyAddress creates a host whose eth0 has a stable IPv6 address, as if configured from a router
// advertisement, and the temporary privacy address that the kernel derives from it.
func WithPrivacyAddress(t testing.TB, stable netip.Prefix) *NS {
	t.Helper()
	ns := NewNS(t)
	ns.Must(func() error {
		link := &netlink.Veth{LinkAttrs: netlink.NewLinkAttrs(), PeerName: "router"}
		link.Name = "eth0"
		a := address(stable)
		a.Flags, a.ValidLft, a.PreferedLft = a.Flags|unix.IFA_F_MANAGETEMPADDR, 3600, 3600
		if err := errors.Join(
			netkit.Sysctl("2", "net", "ipv6", "conf", "default", "use_tempaddr"),
			netkit.Sysctl("0", "net", "ipv6", "conf", "default", "accept_dad"),
			netlink.LinkAdd(link),
			netlink.LinkSetUp(&netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: link.PeerName}}),
			netlink.LinkSetUp(link),
			netlink.AddrAdd(link, a),
		); err != nil {
			return err
		}
		usable := func(a netlink.Addr) bool { return netkit.Temporary(a) && a.Flags&unix.IFA_F_TENTATIVE == 0 }
		for end := time.Now().Add(10 * time.Second); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
			all, _ := netlink.AddrList(link, netlink.FAMILY_V6)
			if now, err := netlink.LinkByName(link.Name); err == nil && now.Attrs().RawFlags&unix.IFF_RUNNING != 0 && slices.ContainsFunc(all, usable) {
				return nil
			}
		}
		return errors.New("the kernel made no temporary address")
	})
	return ns
}
