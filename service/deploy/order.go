package deploy

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/deploy/decide"
	"github.com/shoal-cluster/shoal/service/rules/quota"
	"github.com/shoal-cluster/shoal/service/rules/scheduler"
	"github.com/shoal-cluster/shoal/service/rules/writers"
)

// order returns the stack's services in the order in which to deploy them. A service that releases a
// published port or resources comes before the services that need that port or those resources.
func (p *planner) order() ([]compose.Service, error) {
	p.orderSidecars()
	p.orderCanaries()
	p.passPorts()
	p.orderCommands()
	p.passRoom()
	p.orderWriters()
	return p.stack.Order()
}

// passPorts orders the services so that a service that releases a published port is updated before the
// service that claims the port.
func (p *planner) passPorts() {
	published := func(ports []swarm.PortConfig) map[string]bool {
		keys := map[string]bool{}
		for _, port := range ports {
			if port.PublishedPort != 0 {
				keys[fmt.Sprint(port.PublishedPort, "/", cmp.Or(port.Protocol, swarm.PortConfigProtocolTCP))] = true
			}
		}
		return keys
	}
	wanted := map[string][]string{} // maps a published port to the keys of the services that request it
	for _, s := range p.stack.Services {
		if e := s.Spec.EndpointSpec; e != nil {
			for port := range published(e.Ports) {
				wanted[port] = append(wanted[port], s.Key)
			}
		}
	}
	for _, s := range p.stack.Services {
		for port := range published(p.had[s.Spec.Name].Endpoint.Ports) {
			if slices.Contains(wanted[port], s.Key) {
				continue // the service keeps the port
			}
			for _, then := range wanted[port] {
				p.stack.Precede(s.Key, then)
			}
		}
	}
}

// passRoom orders the services so that services that will use fewer resources are updated before services
// that will use more. In the opposite order, the stack could temporarily exceed its quota.
func (p *planner) passRoom() {
	every := api.QuotaLimits{NanoCPUs: 1, MemoryBytes: 1, Tasks: 1}
	use := func(s swarm.ServiceSpec) api.QuotaUse {
		return quota.Of(api.Replicas(s.Mode), s.TaskTemplate.Resources)
	}
	var fewer, more []string // service keys
	for _, s := range p.stack.Services {
		var was api.QuotaUse
		had, exists := p.had[s.Spec.Name]
		if exists {
			was = use(had.Spec)
		}
		switch is := use(s.Spec); {
		case quota.Grows(every, was, is):
			more = append(more, s.Key)
		case quota.Grows(every, is, was):
			fewer = append(fewer, s.Key)
		}
	}
	for _, first := range fewer {
		for _, then := range more {
			p.stack.Precede(first, then)
		}
	}
}

// orderWriters deploys the writer of a Compose project's volume before the services that begin to read the volume. The
// volume gets its home node from the writer. Readers that came first would start on any nodes, with separate volumes
// or where the writer cannot run. Other stacks keep their order, because there only the first task's constraints count.
func (p *planner) orderWriters() {
	if p.stack.Semantics != compose.ComposeSemantics {
		return
	}
	writerOf, readersOf := map[string]string{}, map[string][]string{} // service keys, by volume
	var perNode []string                                              // volumes with a reader that chooses its nodes
	for _, s := range p.stack.Services {
		for _, m := range newUnlabeledMounts(s.Spec, p.had[s.Spec.Name].Spec) {
			switch {
			case !m.ReadOnly:
				writerOf[m.Name] = cmp.Or(writerOf[m.Name], s.Key)
			case choosesNodes(&s.Spec):
				perNode = append(perNode, m.Name)
			case !hasOwnHome(&s.Spec):
				readersOf[m.Name] = append(readersOf[m.Name], s.Key)
			}
		}
	}
	keepsPlace := map[string]bool{} // by service key
	for _, volume := range perNode {
		keepsPlace[writerOf[volume]] = true
	}
	for _, volume := range slices.Sorted(maps.Keys(writerOf)) {
		if keepsPlace[writerOf[volume]] {
			continue
		}
		for _, reader := range readersOf[volume] {
			p.stack.Precede(writerOf[volume], reader)
		}
	}
}

// choosesNodes reports whether a service has several replicas and says where they run. A home node could leave such
// replicas without a node, although they run with a separate volume on each node. The leader warns about that instead.
func choosesNodes(spec *swarm.ServiceSpec) bool {
	placement := spec.TaskTemplate.Placement
	hasConstraints := placement != nil && len(placement.Constraints) > 0
	return writers.MostReplicas(spec) > 1 && (hasConstraints || scheduler.SeparatesReplicas(spec))
}

// hasOwnHome reports whether a service has one replica that writes a volume, as a database does. Its data group then
// decides its node, so it need not wait for the writer, whose dependencies may need it.
func hasOwnHome(spec *swarm.ServiceSpec) bool {
	mounts := api.WithNoHome(api.VolumeMounts(spec.Name, spec, 1), spec.Labels)
	writes := func(m api.VolumeMount) bool { return !m.ReadOnly && !m.PerSlot && m.RunsOnHomeNode() }
	return writers.MostReplicas(spec) == 1 && slices.ContainsFunc(mounts, writes)
}

// newUnlabeledMounts returns the named volumes that a service begins to mount, and that get a home node only by default.
// If a label requests the home node, the order of the services does not matter.
func newUnlabeledMounts(spec, had swarm.ServiceSpec) []api.VolumeMount {
	before := api.VolumeMounts(spec.Name, &had, 1)
	mounts := api.WithNoHome(api.VolumeMounts(spec.Name, &spec, 1), spec.Labels)
	return slices.DeleteFunc(mounts, func(m api.VolumeMount) bool {
		settings, _ := api.ReadVolumeSettings(m.Labels) // The leader refuses invalid labels.
		wasMounted := slices.ContainsFunc(before, func(old api.VolumeMount) bool { return old.Source == m.Source })
		return wasMounted || settings.Home || !m.RunsOnHomeNode()
	})
}

// orderCommands puts each service that has a pre-update command before the services with the same code, so that the order
// in which services release resources cannot prevent them from waiting for the command.
func (p *planner) orderCommands() {
	for _, first := range p.stack.Services {
		if !decide.HasCommand(&first) {
			continue
		}
		for _, then := range p.stack.Services {
			if decide.SameCode(&first, &then) && (p.had[first.Spec.Name].ID != "" || p.had[then.Spec.Name].ID != "") {
				p.stack.Precede(first.Key, then.Key)
			}
		}
	}
}
