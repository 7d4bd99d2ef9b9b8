package scheduler

import (
	"net/netip"

	"github.com/docker/docker/api/types/swarm"

	"shoal/internal/api"
)

// Request is what the tasks of one revision require of a node.
type Request struct {
	ServiceID   string
	Constraints []Constraint
	Platforms   []swarm.Platform
	NanoCPUs    int64
	Memory      int64
	MaxPerNode  int // 0 for no limit
	HostPorts   []Port
	Generic     []Amount
	Plugins     []Plugin
	Labels      map[string]string
	Volume      *Volume // nil if it mounts none with a home
	Networks    bool    // it is on a network of the cluster
	Encrypted   bool    // one of its networks is encrypted
	// On lists its networks of the cluster, and Pools the address pools of those that
	// may grow.
	On     []*api.Network
	Pools  []netip.Prefix
	Spread []string // label descriptors, outermost first
	// Avoid has the number of recent failures per node ID. Such a node is chosen only
	// if no other accepts the task, the one with the fewest failures first.
	Avoid map[string]int
	// Leaving has the number of the service's wanted tasks per node ID that others will
	// replace. They do not count when tasks are spread, but for everything else.
	Leaving map[string]int
}

// share returns how many tasks of the service a node has, without those that leave.
func (q *Request) share(n *node) int { return n.services[q.ServiceID] - q.Leaving[n.ID] }

// Port is a port on the node itself that a task uses.
type Port struct {
	Protocol  swarm.PortConfigProtocol
	Published uint32
}

// NewRequest derives a request from a revision's spec.
func NewRequest(r *api.Revision) (Request, error) {
	q := Request{ServiceID: r.ServiceID, Labels: r.Spec.Labels, HostPorts: hostPorts(r)}
	if r.OneOff != "" {
		q.ServiceID = "" // see SetTask
	}
	q.NanoCPUs, q.Memory = reserved(r)
	q.Plugins = plugins(&r.Spec)
	if res := r.Spec.TaskTemplate.Resources; res != nil && res.Reservations != nil {
		q.Generic = amounts(res.Reservations.GenericResources)
	}
	p := r.Spec.TaskTemplate.Placement
	if p == nil {
		return q, nil
	}
	var err error
	if q.Constraints, err = ParseConstraints(p.Constraints); err != nil {
		return Request{}, err
	}
	q.Platforms, q.MaxPerNode = p.Platforms, int(min(p.MaxReplicas, api.MaxTasks))
	for _, pref := range p.Preferences {
		if pref.Spread != nil {
			q.Spread = append(q.Spread, pref.Spread.SpreadDescriptor)
		}
	}
	return q, nil
}

func reserved(r *api.Revision) (cpus, memory int64) {
	if res := r.Spec.TaskTemplate.Resources; res != nil && res.Reservations != nil {
		return res.Reservations.NanoCPUs, res.Reservations.MemoryBytes
	}
	return 0, 0
}

func hostPorts(r *api.Revision) []Port {
	var ports []Port
	if e := r.Spec.EndpointSpec; e != nil {
		for _, p := range e.Ports {
			if p.PublishMode == swarm.PortConfigPublishModeHost && p.PublishedPort != 0 {
				ports = append(ports, Port{Protocol: p.Protocol, Published: p.PublishedPort})
			}
		}
	}
	return ports
}
