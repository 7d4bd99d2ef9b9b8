package docker

import (
	"net/netip"

	"shoal/network/netkit"
)

func (kernelNetwork) Listeners(pid int, protocol string) ([]netip.AddrPort, error) {
	return netkit.ListenersOf(pid, protocol)
}
