package netkit

import (
	"fmt"
	"net"
	"strings"
)

// LeftoverInterfaces returns the names of the host's interfaces that belong to cluster networks. Listing
// interfaces requires no capability. The rules and routes that are removed together with these interfaces
// cannot be seen without a capability.
func LeftoverInterfaces() (names []string, err error) {
	all, err := net.Interfaces()
	if err != nil {
		return nil, fmt.Errorf("list network interfaces: %w", err)
	}
	for _, i := range all {
		if strings.HasPrefix(i.Name, IfacePrefix) || strings.HasPrefix(i.Name, Tunnel) || i.Name == WireGuard || i.Name == Underlay {
			names = append(names, i.Name)
		}
	}
	return names, nil
}
