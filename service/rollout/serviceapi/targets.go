package serviceapi

import (
	"cmp"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strconv"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
)

// Targets returns the scrape targets for Prometheus: the daemons that serve metrics over the network, and the
// tasks of services that have scrape labels. from is the IP address that Prometheus's request came from. If
// that address belongs to a task, each target task is listed with its address on a network that it shares
// with the Prometheus task. Otherwise, the address on the ingress network is used, which is reachable from
// the host on every node. A Prometheus service that publishes a port reaches api.IngressScrapePorts there.
func Targets(c *control.Control, from netip.Addr) []api.TargetGroup {
	v := c.Visible()
	out := daemonTargets(v)
	near := networksAt(v, from)
	if ingress := v.Ingress(); ingress != nil && (near == nil || slices.Contains(near, ingress.ID)) {
		// The ingress network is the last choice, because it has only some of the ports.
		near = append(slices.DeleteFunc(near, func(id string) bool { return id == ingress.ID }), ingress.ID)
	}
	for s := range v.Services.All() {
		scrape, _ := scrapeOf(v, &s.Spec)
		if len(scrape.ports) == 0 {
			continue
		}
		for t := range v.Tasks.By(store.ByService, s.ID) {
			n, ok := v.Nodes.Get(t.NodeID)
			if !ok || t.OneOff != nil || t.DesiredState != swarm.TaskStateRunning || api.Terminal(t.Status.State) {
				continue
			}
			labels := map[string]string{
				"job": cmp.Or(scrape.job, s.Spec.Name), "service": s.Spec.Name, "node": control.NodeName(v, n.ID), "instance": api.SlotName(s.Spec.Name, t),
			}
			if scrape.path != "" {
				labels["__metrics_path__"] = scrape.path
			}
			for i, port := range scrape.ports {
				addr := scrapeAddr(t, n, port, near, scrape.onHost)
				if addr == "" {
					continue
				}
				own := maps.Clone(labels)
				if i > 0 { // two Prometheus targets must not have identical labels
					own["instance"] += ":" + port
				}
				out = append(out, api.TargetGroup{Targets: []string{addr}, Labels: own})
			}
		}
	}
	return out
}

func daemonTargets(v *store.View) []api.TargetGroup {
	out := []api.TargetGroup{}
	names := map[string]int{}
	for n := range v.Nodes.All() {
		names[control.NodeName(v, n.ID)]++
	}
	for n := range v.Nodes.All() {
		if addr := n.MetricsAddr(); addr != "" {
			name := control.NodeName(v, n.ID)
			if names[name] > 1 {
				name += "." + n.ID
			}
			out = append(out, api.TargetGroup{Targets: []string{addr}, Labels: map[string]string{"job": "shoal", "instance": name}})
		}
	}
	return out
}

// networksAt returns the networks of the task that has the given IP address, or nil if no task has that address.
func networksAt(v *store.View, from netip.Addr) []string {
	if !from.IsValid() {
		return nil
	}
	for t := range v.Tasks.All() {
		var networks []string
		found := false
		for _, a := range t.Networks {
			networks = append(networks, a.NetworkID)
			found = found || a.Addr.Addr() == from
		}
		if found && !api.Terminal(t.Status.State) {
			return networks
		}
	}
	return nil
}

// scrapeAddr returns the address at which Prometheus can scrape a task's port. It prefers the networks in
// near, in their order, then any other network of the task. If the task is on no cluster network, it
// uses the address of the task's node. It returns "" if the task does not expose the port on its node,
// because that node port may belong to another service.
func scrapeAddr(t *api.Task, n *api.Node, port string, near []string, onHost bool) string {
	if len(t.Networks) == 0 {
		if onHost {
			return n.HostAddr(port)
		}
		for _, p := range t.Status.PortStatus.Ports {
			if strconv.Itoa(int(p.TargetPort)) == port && p.Protocol == swarm.PortConfigProtocolTCP {
				return n.HostAddr(strconv.Itoa(int(p.PublishedPort)))
			}
		}
		return ""
	}
	best := t.Networks[0]
	for _, id := range near {
		if i := slices.IndexFunc(t.Networks, func(a api.Attachment) bool { return a.NetworkID == id }); i >= 0 {
			best = t.Networks[i]
			break
		}
	}
	return net.JoinHostPort(best.Addr.Addr().String(), port)
}
