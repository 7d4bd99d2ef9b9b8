package serviceapi

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/orchestrator"
)

// ExplainConnection explains whether the tasks of one service are allowed to connect to the tasks of another service.
func ExplainConnection(c *control.Control, from, to string) (api.Explanation, error) {
	v, visible := c.View(), c.Visible()
	client, err := control.FindService(visible, from)
	if err != nil {
		return api.Explanation{}, err
	}
	s, err := control.FindService(visible, to)
	if err != nil {
		return api.Explanation{}, err
	}
	out := &api.Connection{From: client.Spec.Name, To: s.Spec.Name}
	client, server := networkOwner(v, client), networkOwner(v, s)
	theirs := networksNamed(v, client)
	for _, n := range networksNamed(v, server) {
		if slices.Contains(theirs, n) {
			out.Networks = append(out.Networks, connectionOn(n, client, server))
		}
	}
	if ingress := v.Ingress(); ingress != nil && api.TaskPortsOf(&client.Spec).Ingress && api.TaskPortsOf(&server.Spec).Ingress {
		out.Networks = append(out.Networks, connectionOnIngress(v, client, server))
	}
	if !api.BlocksOutbound(client.Spec.Labels) {
		out.Published = portsForTasks(server)
	}
	e := api.Explanation{Name: s.Spec.Name, Connection: out}
	e.SetNotes(api.NewNotes(api.ReasonAbsentClient, absentClients(v, s)...))
	return e, nil
}

// networkOwner returns the service whose IP addresses a service uses: the service itself, or the owner of a sidecar that
// shares its network.
func networkOwner(v *store.View, s *api.Service) *api.Service {
	for range api.MaxGroupSize {
		owner, exists := v.Services.One(store.ByName, s.Spec.Labels[api.SidecarOfLabel])
		if !exists || !api.SharesOf(s.Spec.Labels).Network {
			break
		}
		s = owner
	}
	return s
}

// portsForTasks returns the published ports of a service, without those on loopback addresses, which no task can use.
func portsForTasks(s *api.Service) (names []string) {
	for _, port := range api.PortRuns(s.Endpoint.Ports, api.HostIPsOf(s.Spec.Labels)) {
		bound := slices.Clone(port.HostIPs)
		port.HostIPs = slices.DeleteFunc(bound, netip.Addr.IsLoopback)
		if len(bound) == 0 || len(port.HostIPs) > 0 {
			names = append(names, port.Name())
		}
	}
	return names
}

// connectionOnIngress applies the rules that network/overlay enforces on the ingress network.
func connectionOnIngress(v *store.View, from, to *api.Service) api.ConnectionOn {
	ingress := v.Ingress()
	refuse := func(why string) api.ConnectionOn { return api.ConnectionOn{Network: ingress.Spec.Name, Why: why} }
	if api.BlocksOutbound(from.Spec.Labels) {
		return refuse(fmt.Sprintf("service %s has the label %s=false", from.Spec.Name, api.OutboundLabel))
	}
	out := connectionOn(ingress, from, to)
	stack := orchestrator.StackOf(v, from.Spec.Labels)
	isSameStack := stack != "" && stack == orchestrator.StackOf(v, to.Spec.Labels)
	if isSameStack || api.IdentityOf(&from.Spec).Same(api.IdentityOf(&to.Spec)) {
		return out
	}
	const shareNetwork = ": attach both services to one network"
	scrape, _ := api.ScrapeOf(&to.Spec)
	if scrape.AskedBy == "" || v.Stack(stack).IsPreview() {
		return refuse("a task accepts only the reverse proxy, published ports and its own stack there" + shareNetwork)
	}
	open := v.IngressScrapePorts(to)
	if len(open) == 0 {
		return refuse("other stacks cannot scrape a port that is bound to an IP address, or whose route restricts access" + shareNetwork)
	}
	var scraped []string
	published := api.PublishedTCPTargets(&to.Spec) // The label for allowed clients does not close these ports.
	for _, number := range open {
		port := fmt.Sprintf("%d/tcp", number)
		isAllowed := out.Allowed && (len(out.Ports) == 0 || slices.Contains(out.Ports, port))
		if isAllowed || slices.Contains(published, number) {
			scraped = append(scraped, port)
		}
	}
	if len(scraped) == 0 {
		return refuse(fmt.Sprintf("label %s does not allow %s to use the port of the metrics", api.AllowFromLabel, from.Spec.Name))
	}
	why := fmt.Sprintf("label %s lets other stacks scrape the metrics", scrape.AskedBy)
	return api.ConnectionOn{Network: ingress.Spec.Name, Allowed: true, Ports: scraped, Why: why}
}

func connectionOn(n *api.Network, from, to *api.Service) api.ConnectionOn {
	out := api.ConnectionOn{Network: n.Spec.Name}
	client, of := api.IdentityOf(&from.Spec), api.IdentityOf(&to.Spec)
	own := to.Spec.Labels[api.AllowFromLabel]
	label, whose := api.AllowFromOn(n, own), "service "+to.Spec.Name
	if own == "" {
		whose = "network " + n.Spec.Name
	}
	switch {
	case n.NodeLocal():
		out.Allowed, out.Why = true, "labels do not apply with driver "+n.Driver()
		return out
	case label == "":
		out.Allowed, out.Why = true, fmt.Sprintf("neither the service nor the network has a label %s", api.AllowFromLabel)
		return out
	case client.Same(of):
		out.Allowed, out.Why = true, "tasks of one service always reach each other"
		return out
	}
	allowed, _ := api.ParseAllowFrom(label) // The label was validated when it was set.
	var by []string
	for _, a := range allowed {
		if !a.Matches(client, of) {
			continue
		}
		out.Allowed = true
		by = append(by, a.String())
		if a.Port != 0 {
			out.Ports = append(out.Ports, fmt.Sprintf("%d/%s", a.Port, a.Protocol))
			continue
		}
		by, out.Ports = []string{a.String()}, nil
		break
	}
	out.Why = fmt.Sprintf("label %s=%s of %s does not name %s", api.AllowFromLabel, label, whose, from.Spec.Name)
	if out.Allowed {
		out.Why = fmt.Sprintf("label %s=%s of %s allows %s", api.AllowFromLabel, label, whose, strings.Join(by, ", "))
	}
	return out
}
