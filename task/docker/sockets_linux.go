package docker

import (
	"net/netip"

	"shoal/network/netkit"
)

func listenersOf(pid int, protocol string) ([]netip.AddrPort, error) {
	return netkit.ListenersOf(pid, protocol)
}
