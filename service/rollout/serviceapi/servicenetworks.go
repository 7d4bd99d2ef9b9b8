package serviceapi

import (
	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/networks/networkapi"
)

// resolveNetworks replaces the names of networks with their IDs.
func resolveNetworks(tx *store.Tx, spec *swarm.ServiceSpec) error {
	if err := validateNoNetwork(spec); err != nil {
		return err
	}
	seen := map[string]bool{}
	for i, a := range spec.TaskTemplate.Networks {
		n, own := api.Predefined(a.Target)
		if !own {
			var err error
			if n, err = control.FindNetwork(&tx.View, a.Target); errdefs.IsNotFound(err) {
				// The network may exist only in the engine of the node that got the request: docker stack
				// deploy creates networks with the bridge driver there.
				return errdefs.ErrNotFound.WithMessage(err.Error() + ": services need a network of the swarm, such as one of driver overlay")
			} else if err != nil {
				return err
			}
		}
		switch {
		case n.Spec.Ingress:
			return control.Invalid("Service cannot be explicitly attached to the ingress network %q", n.Spec.Name)
		case own && len(a.Aliases) > 0:
			return control.Invalid("network %s has no DNS service discovery: alias %s works only on networks of the cluster", n.Spec.Name, a.Aliases[0])
		case n.Driver() != api.OverlayDriver && api.BlocksOutbound(spec.Labels):
			return control.Invalid("label %s=false: works only on overlay networks, and network %s has the driver %s", api.OutboundLabel, n.Spec.Name, n.Driver())
		case seen[n.ID]:
			return control.Invalid("network %s is given more than once", n.Spec.Name)
		}
		seen[n.ID] = true
		if !own {
			tx.Check(n) // the network must still exist when the service is written
		}
		spec.TaskTemplate.Networks[i].Target = n.ID
	}
	if err := validateNoOutbound(spec); err != nil {
		return err
	}
	if seen[api.HostNetwork] {
		return validateHostNetwork(spec)
	}
	return nil
}

// validateNoOutbound refuses to block the outbound connections of tasks that the engine would attach to its own bridge.
func validateNoOutbound(spec *swarm.ServiceSpec) error {
	hasNetwork := len(spec.TaskTemplate.Networks) > 0 || api.OnIngress(spec.Labels) || api.SharesOf(spec.Labels).Network
	if spec.EndpointSpec != nil {
		for _, p := range spec.EndpointSpec.Ports {
			hasNetwork = hasNetwork || p.PublishMode != swarm.PortConfigPublishModeHost
		}
	}
	if hasNetwork || !api.BlocksOutbound(spec.Labels) || spec.Labels[api.NetworkModeLabel] != "" {
		return nil
	}
	return control.Invalid("label %s=false: attach the service to an overlay network, or use %s=none", api.OutboundLabel, api.NetworkModeLabel)
}

// validateNoNetwork refuses everything that would give a network to a service that asks for none.
func validateNoNetwork(spec *swarm.ServiceSpec) error {
	var conflict string
	switch {
	case spec.Labels[api.NetworkModeLabel] == "":
		return nil
	case len(spec.TaskTemplate.Networks) > 0:
		conflict = "be attached to networks"
	case spec.EndpointSpec != nil && len(spec.EndpointSpec.Ports) > 0:
		conflict = "publish ports"
	case api.OnIngress(spec.Labels):
		conflict = "have HTTP routes or be a canary"
	default:
		return nil
	}
	return control.Invalid("label %s=none: a service without a network cannot %s", api.NetworkModeLabel, conflict)
}

// validateHostNetwork validates a service whose tasks use the host network. No engine allows combining the host network
// with another network, and such a service cannot publish ports.
func validateHostNetwork(spec *swarm.ServiceSpec) error {
	switch {
	case len(spec.TaskTemplate.Networks) > 1:
		return control.Invalid("network host cannot be combined with other networks")
	case spec.EndpointSpec != nil && len(spec.EndpointSpec.Ports) > 0:
		return control.Invalid("ports cannot be published with network host: the tasks already listen directly on the ports of their nodes")
	}
	return nil
}

// enginesAttachments returns the networks of a task on which the node's engine, rather than the cluster,
// assigns the IP address.
func enginesAttachments(v *store.View, t *swarm.TaskSpec) (out []swarm.NetworkAttachment) {
	for _, n := range api.NodeLocalNetworks(t, v.Networks.Get) {
		out = append(out, swarm.NetworkAttachment{Network: networkapi.DockerNetwork(n)})
	}
	for _, n := range api.PredefinedOf(t) {
		out = append(out, swarm.NetworkAttachment{Network: swarm.Network{
			ID: n.ID, Spec: n.Spec, DriverState: swarm.Driver{Name: n.Spec.Name}, IPAMOptions: &swarm.IPAMOptions{},
		}})
	}
	return out
}
