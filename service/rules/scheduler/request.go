package scheduler

import (
	"net/netip"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Request holds the scheduling requirements of one revision's tasks.
type Request struct {
	ServiceID   string
	Constraints []Constraint
	Platforms   []swarm.Platform
	NanoCPUs    int64
	Memory      int64
	MaxPerNode  int // 0 means no limit
	HostPorts   []Port
	Generic     []Amount
	Plugins     []Plugin
	Volume      *Volume // nil if the task mounts no volume that has a home node
	Networks    bool    // the task is attached to a cluster network
	Encrypted   bool    // one of the task's networks is encrypted
	// On lists the task's cluster networks, and Pools lists the address pools of the networks that can grow.
	On     []*api.Network
	Pools  []netip.Prefix
	Spread []string // the label descriptors to spread over, outermost first
	Apart  *Apart   // nil if the service is in no anti-affinity group
	Near   string   // the ID of the service whose nodes are preferred, or ""
	// Avoid holds the number of recent task failures per node ID. Such a node is chosen only if no other node
	// accepts the task, starting with the node that has the fewest failures.
	Avoid map[string]int
	// Leaving holds, per node ID, the number of the service's wanted tasks that are about to be replaced.
	// They are ignored when tasks are spread, but count for everything else.
	Leaving map[string]int
	// ForSidecars is the part of NanoCPUs and Memory that AddSidecar has added, and sidecars are the filters it has added.
	ForSidecars api.Reservation
	sidecars    []filter
}

// share returns how many of the service's tasks a node has, excluding tasks that are about to be replaced.
func (q *Request) share(n *node) int { return q.tasksOn(n) - q.Leaving[n.ID] }

// tasksOn counts the tasks on a node that new tasks are spread away from: those of the service or its anti-affinity group.
func (q *Request) tasksOn(n *node) int {
	if q.Apart != nil {
		return q.Apart.tasksOn(n)
	}
	return n.services[q.ServiceID]
}

// Port is a host-mode port that a task uses on its node.
type Port struct {
	Protocol  swarm.PortConfigProtocol
	Published uint32
}

// NewRequest derives the scheduling requirements from a revision's spec.
func NewRequest(r *api.Revision) (Request, error) {
	q := Request{ServiceID: r.ServiceID, HostPorts: hostPorts(r)}
	if r.OneOff != "" {
		q.ServiceID = "" // A one-off task does not count as a replica; see SetTask.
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

// SeparatesReplicas reports whether a spec says that several replicas must not all run on one node.
func SeparatesReplicas(spec *swarm.ServiceSpec) bool {
	q, _ := NewRequest(&api.Revision{Spec: *spec}) // The leader refuses an invalid spec.
	onHostNetwork := slices.ContainsFunc(api.PredefinedOf(&spec.TaskTemplate), func(n *api.Network) bool { return n.Spec.Name == "host" })
	return q.MaxPerNode > 0 || len(q.HostPorts) > 0 || len(q.Spread) > 0 || onHostNetwork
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
