package lb

import (
	"maps"
	"net/netip"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// withOneOffs adds the ports of the node's one-off commands to the ports of its standalone containers. Like such a container,
// a one-off task is no backend of a service. It does not modify containers.
func withOneOffs(containers map[netip.Addr][]api.Port, state *api.NodeState) map[netip.Addr][]api.Port {
	for _, a := range state.Tasks {
		ports := oneOffPorts(a)
		if len(ports) == 0 {
			continue
		}
		if at, ok := (version{}).externalAddr(a.Task.Networks, state.Networks); ok {
			all := map[netip.Addr][]api.Port{at: ports}
			maps.Copy(all, containers)
			containers = all
		}
	}
	return containers
}

// oneOffPorts returns the ports of a task if it is a one-off command that was started and has not exited.
func oneOffPorts(a *api.Assignment) (ports []api.Port) {
	t := a.Task
	if t.OneOff == nil || t.DesiredState != swarm.TaskStateRunning || api.Terminal(t.Status.State) || a.Revision.Spec.EndpointSpec == nil {
		return nil
	}
	bound := api.HostIPsOf(a.Revision.Spec.Labels)
	for _, p := range a.Revision.Spec.EndpointSpec.Ports {
		port := api.Port{Protocol: string(p.Protocol), Target: uint16(p.TargetPort), Published: uint16(p.PublishedPort)}
		port.HostIPs = bound.Of(port.Protocol, port.Published)
		ports = append(ports, port)
	}
	return ports
}
