package docker

import (
	"net/netip"

	"github.com/shoal-cluster/shoal/network/netkit"
)

func (kernelNetwork) Listeners(pid int, protocol string) ([]netip.AddrPort, error) {
	return netkit.ListenersOf(pid, protocol)
}
