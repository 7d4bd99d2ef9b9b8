package planner

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/deploy/decide"
	"github.com/shoal-cluster/shoal/service/rules/quota"
)

// order returns the stack's services in the order in which to deploy them. A service that releases a
// published port or resources comes before the services that need that port or those resources.
func (p *planner) order(ctx context.Context) ([]compose.Service, error) {
	p.orderSidecars()
	p.orderCanaries()
	p.passPorts()
	p.orderCommands()
	if err := p.passRoom(ctx); err != nil {
		return nil, err
	}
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
func (p *planner) passRoom(ctx context.Context) error {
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
		if err := ctx.Err(); err != nil {
			return err
		}
		p.stack.Precede(first, more...)
	}
	return nil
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
