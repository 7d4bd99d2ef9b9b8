package netkit

import (
	"fmt"
	"net"
	"strings"
)

// LeftoverInterfaces returns those of the host's interfaces that belong to the cluster's
// networks. Listing them needs no capability. Rules and routes, which disappear with them,
// are invisible without one.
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
