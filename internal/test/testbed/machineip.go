package testbed

import "net/netip"

// MachineIP returns the IP address at which the hosts reach a server in the calling process.
func (b *Bed) MachineIP() netip.Addr { return b.state.address(machineNumber) }
