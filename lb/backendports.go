package lb

import (
	"cmp"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/sets"
)

// backendPorts is what a task's node has reported about the task's ports, in a form for lookups. A service may publish
// thousands of ports, and each is looked up for each task.
type backendPorts struct {
	closed   map[uint16]bool
	ipv4Only map[api.SocketPort]bool
	// former has the former targets of published ports.
	former map[api.SocketPort]uint16
}

// portIndex caches the backendPorts of tasks while a table is compiled.
type portIndex map[*api.Backend]backendPorts

func (index portIndex) of(b *api.Backend) backendPorts {
	if b.Listening == nil && len(b.IPv4Only)+len(b.FormerPorts) == 0 {
		return backendPorts{}
	}
	ports, ok := index[b]
	if ok {
		return ports
	}
	ports = backendPorts{ipv4Only: sets.Of(b.IPv4Only), former: map[api.SocketPort]uint16{}}
	if b.Listening != nil {
		ports.closed = sets.Of(b.Listening.Closed)
	}
	for _, p := range b.FormerPorts {
		ports.former[api.SocketPort{Protocol: p.Protocol, Number: p.Published}] = p.Target
	}
	index[b] = ports
	return ports
}

// targetOf returns the port on which the task gets the connections to a published port.
func (b backendPorts) targetOf(p api.Port) uint16 {
	return cmp.Or(b.former[api.SocketPort{Protocol: p.Protocol, Number: p.Published}], p.Target)
}

// acceptsIPv6 reports whether the task may be listening on IPv6 at the target port of p. This is assumed until
// the task's node reports otherwise.
func (b backendPorts) acceptsIPv6(p api.Port) bool {
	return !b.ipv4Only[api.SocketPort{Protocol: p.Protocol, Number: b.targetOf(p)}]
}
