package daemon

import (
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/network/netkit"
)

// listenerOn describes the process on this host that listens on a port, or returns "" if there is none. If
// ipv6 is true, a process that listens only on IPv6 also counts.
func listenerOn(p api.Port, ipv6 bool) (string, error) {
	owner, taken, err := netkit.PortOwner(p.Protocol, p.Published, p.HostIPs...)
	if err == nil && !taken && ipv6 && len(p.HostIPs) == 0 {
		owner, taken, err = netkit.IPv6PortOwner(p.Protocol, p.Published)
	}
	if err != nil || !taken {
		return "", err
	}
	return owner.String(), nil
}

// portListener is a component of the routing mesh that opens listening sockets itself.
type portListener interface {
	Holds(protocol string, port uint16) bool
}

// portOwnerOutsideMesh returns a function that finds the process listening on a port, ignoring the routing
// mesh's own listeners. The managers already prevent conflicts between the ports of tasks. ipv6 reports
// whether the mesh serves IPv6 clients.
func portOwnerOutsideMesh(ipv6 func() bool, mesh ...portListener) func(api.Port) (string, error) {
	return func(p api.Port) (string, error) {
		if slices.ContainsFunc(mesh, func(h portListener) bool { return h.Holds(p.Protocol, p.Published) }) {
			return "", nil
		}
		return listenerOn(p, ipv6())
	}
}

// listenersOutside returns a function that lists the ports that processes on this host listen on, except for
// the ports of the given routing mesh component. The ports of the built-in reverse proxy stay in the list,
// because they rarely change and excluding them would need a request to its process each time.
func listenersOutside(host Platform, ipv6 func() bool, mesh portListener) func() (api.HeldPorts, error) {
	return func() (api.HeldPorts, error) {
		first, last, err := netkit.OutgoingPorts()
		if err != nil {
			return api.HeldPorts{}, err
		}
		held := api.HeldPorts{Ports: map[string][]uint16{}, Passing: api.PortRange{First: first, Last: last}}
		families := []netkit.Family{netkit.IPv4}
		if ipv6() {
			families = append(families, netkit.IPv6)
		}
		for _, protocol := range []string{"tcp", "udp"} {
			ports, err := host.HeldPorts(protocol, families...)
			if err != nil {
				return api.HeldPorts{}, err
			}
			held.Ports[protocol] = slices.DeleteFunc(ports, func(port uint16) bool {
				return protocol == "udp" && held.Passing.Contains(uint32(port)) || mesh.Holds(protocol, port)
			})
		}
		return held, nil
	}
}
