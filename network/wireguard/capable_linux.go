package wireguard

import (
	"errors"
	"fmt"
	"os"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/network/netkit"
)

const (
	tryName = "try0"
	tunPath = "/dev/net/tun"
	ipv6    = "/proc/sys/net/ipv6"
)

// CheckSupport tests the kernel features that a WireGuard device needs in a temporary network namespace. The
// error describes what is missing.
func CheckSupport() error {
	if _, err := os.Stat(ipv6); err != nil {
		return errors.New("the kernel has no IPv6 support (was it booted with ipv6.disable=1?), which encrypted networks use between nodes")
	}
	return netkit.InNewNetNS(func() error {
		attrs := netlink.NewLinkAttrs()
		attrs.Name = tryName
		err := netlink.LinkAdd(&netlink.Wireguard{LinkAttrs: attrs})
		if errors.Is(err, unix.EOPNOTSUPP) {
			err = tryTun()
		}
		return err
	})
}

func tryTun() error {
	fd, err := unix.Open(tunPath, unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err == nil {
		defer func() { _ = unix.Close(fd) }()
		var ifr *unix.Ifreq
		if ifr, err = unix.NewIfreq(tryName); err == nil {
			ifr.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI | unix.IFF_VNET_HDR)
			err = unix.IoctlIfreq(fd, unix.TUNSETIFF, ifr)
		}
	}
	if err != nil {
		return fmt.Errorf("the kernel has no WireGuard, and %s cannot be used instead: %w", tunPath, err)
	}
	return nil
}
