package orchestrator

import (
	"strconv"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/badinput"
	"github.com/shoal-cluster/shoal/cluster/lib/sets"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// autoPorts returns the range from which published ports are assigned automatically, unless the quota of the
// service's stack specifies other ports. As in Swarm, the range is below the kernel's ephemeral ports.
func autoPorts() []api.PortRange { return []api.PortRange{{First: 30000, Last: 32767}} }

// BusyPorts is the set of ports that are in use outside the cluster, keyed by store.PortKey.
type BusyPorts map[string]bool

// PlanPorts returns a service's ports with all published port numbers assigned. If a port is already in use,
// the error names the service that uses it. A number that was assigned automatically earlier is kept. spec is
// nil for a service without ports, and old is nil for a new service. from holds the port ranges to choose
// from; see PortsOfStack.
func PlanPorts(v *store.View, id string, spec *swarm.EndpointSpec, old *api.Service, busy BusyPorts, from []api.PortRange) ([]swarm.PortConfig, error) {
	if spec == nil || len(spec.Ports) == 0 {
		return nil, nil
	}
	taken := &takenPorts{view: v, id: id, mine: map[string]bool{}, searched: map[portSearch]uint32{}}
	for _, p := range spec.Ports {
		if p.PublishedPort == 0 {
			continue
		}
		if err := taken.conflict(p); err != nil {
			return nil, err
		}
		taken.mine[portKey(p)] = true
	}
	kept := chosenBefore(old)
	ports := make([]swarm.PortConfig, 0, len(spec.Ports))
	for _, p := range spec.Ports {
		if p.PublishedPort == 0 && p.PublishMode == swarm.PortConfigPublishModeIngress {
			port, err := choose(p, kept, taken, busy, from)
			if err != nil {
				return nil, err
			}
			p.PublishedPort = port
			taken.mine[portKey(p)] = true
		}
		ports = append(ports, p)
	}
	return ports, nil
}

func choose(p swarm.PortConfig, kept map[swarm.PortConfig][]uint32, taken *takenPorts, busy BusyPorts, from []api.PortRange) (uint32, error) {
	free := func(port uint32) bool {
		p.PublishedPort = port
		key := portKey(p)
		return !taken.mine[key] && !busy[key] && taken.conflict(p) == nil
	}
	for _, port := range kept[p] {
		if free(port) {
			return port, nil
		}
	}
	if len(from) == 0 {
		from = autoPorts()
	}
	for _, r := range from {
		search := portSearch{p.Protocol, r}
		for port := max(uint32(r.First), taken.searched[search]); port <= uint32(r.Last); port++ {
			port = taken.after(string(p.Protocol), port)
			taken.searched[search] = port
			if port <= uint32(r.Last) && free(port) {
				return port, nil
			}
		}
	}
	return 0, errdefs.ErrFailedPrecondition.WithMessage("dynamic port space is exhausted: no free port in " + api.PortRanges(from))
}

// chosenBefore returns the numbers that were assigned automatically to a service's ingress ports, by the port without a number.
func chosenBefore(s *api.Service) map[swarm.PortConfig][]uint32 {
	if s == nil {
		return nil
	}
	kept := map[swarm.PortConfig][]uint32{}
	for _, p := range sets.Without(s.Endpoint.Ports, s.Endpoint.Spec.Ports) {
		number := p.PublishedPort
		p.PublishedPort = 0
		kept[p] = append(kept[p], number)
	}
	return kept
}

// portSearch identifies a search for free ports.
type portSearch struct {
	protocol swarm.PortConfigProtocol
	in       api.PortRange
}

// takenPorts looks up which service publishes a port.
type takenPorts struct {
	view *store.View
	id   string // the ID of the service whose ports are being planned
	mine map[string]bool
	// searched has the port at which each search continues. All lower ports of its range are taken.
	searched map[portSearch]uint32
}

// after returns the first port, starting at the given port, that no other service publishes in the routing
// mesh. Thousands of ports may be taken, so it walks the store's index for as long as the ports are
// consecutive.
func (t *takenPorts) after(protocol string, port uint32) uint32 {
	for key, id := range t.view.Services.KeysFrom(store.ByPort, store.PortKey(protocol, port)) {
		number, found := strings.CutPrefix(key, protocol+"/")
		if n, err := strconv.ParseUint(number, 10, 32); !found || err != nil || uint32(n) != port || id == t.id {
			break
		}
		port++
	}
	return port
}

// onHost returns the service that publishes a port in host mode. If several services do, it returns the first
// by name, because a dry run does not know the IDs of new services.
func (t *takenPorts) onHost(key string) (first *api.Service) {
	for s := range t.view.Services.By(store.ByHost, key) {
		if s.ID != t.id && (first == nil || s.Spec.Name < first.Spec.Name) {
			first = s
		}
	}
	return first
}

// conflict returns an error if a port conflicts with another service's port. Routing mesh ports are used on
// every node, so they conflict with all other uses of the port. Host-mode ports of two services do not
// conflict, because the scheduler puts the tasks on different nodes.
func (t *takenPorts) conflict(p swarm.PortConfig) error {
	key := portKey(p)
	if s, ok := t.view.Services.One(store.ByPort, key); ok && s.ID != t.id {
		return portInUse(p, s, "an ingress port")
	}
	if p.PublishMode == swarm.PortConfigPublishModeIngress {
		if s := t.onHost(key); s != nil {
			return portInUse(p, s, "a host-published port")
		}
	}
	return nil
}

func portInUse(p swarm.PortConfig, s *api.Service, as string) error {
	return badinput.Errorf("port '%d' is already in use by service '%s' (%s) as %s",
		p.PublishedPort, badinput.Public(s.Spec.Name), badinput.Public(s.ID), badinput.Public(as))
}

func portKey(p swarm.PortConfig) string { return store.PortKey(string(p.Protocol), p.PublishedPort) }
