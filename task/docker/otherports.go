package docker

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/task"
)

// nameOtherPorts adds to the error about a container's closed ports on which ports the container does listen. The task
// may still open the right port, so it keeps its time. But usually the user sees the mistake at once.
func (p *probes) nameOtherPorts(c *task.Container) {
	if c.PortError == "" || c.PID <= 0 {
		return
	}
	if others := p.otherPorts(c.PID); others != "" {
		c.PortError += "; " + others
	}
}

// otherPorts says on which TCP ports the container with a process listens. It returns "" if there are none.
func (p *probes) otherPorts(pid int) string {
	sockets, _ := p.sockets.listeners(pid, "tcp") // After an error, no port is named.
	if ports := portsOf(sockets, isReachable); len(ports) > 0 {
		return "the task listens on " + namePorts(ports)
	}
	// The engine's resolver listens on 127.0.0.11 in every container.
	isLocalhost := func(a netip.Addr) bool {
		return a == netip.IPv6Loopback() || a == netip.AddrFrom4([4]byte{127, 0, 0, 1})
	}
	if ports := portsOf(sockets, isLocalhost); len(ports) > 0 {
		return "the task listens on " + namePorts(ports) + " only on 127.0.0.1 or ::1"
	}
	return ""
}

func isReachable(a netip.Addr) bool { return !a.IsLoopback() }

// portsOf returns the lowest ports of the sockets with certain addresses.
func portsOf(sockets []netip.AddrPort, selected func(netip.Addr) bool) (ports []uint16) {
	for _, s := range sockets {
		if s.Port() != 0 && selected(s.Addr().Unmap()) {
			ports = append(ports, s.Port())
		}
	}
	slices.Sort(ports)
	ports = slices.Compact(ports)
	return ports[:min(len(ports), maxOtherPorts)]
}

func namePorts(ports []uint16) string {
	if len(ports) == 1 {
		return "port " + portLabel(ports)
	}
	return "ports " + strings.ReplaceAll(portLabel(ports), ",", ", ")
}
