package stack

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"sync"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
	"github.com/shoal-cluster/shoal/cluster/lib/lazyregexp"
)

// printEndpoints prints where the services of a stack can be reached. The deployment has succeeded by then, so a
// failed request is only a warning. state is the result of printer.stackState.
func printEndpoints(ctx context.Context, cli *command.CLI, stack, state string) error {
	var services []swarm.Service
	var routes []api.HTTPRoute
	var info struct{ Swarm swarm.Info }
	// A limited token may not be allowed to read more than the services.
	err := client.Together(
		func() (err error) {
			services, err = stackServices(ctx, cli, stack)
			return err
		},
		func() error {
			routes, _ = cli.Cluster().HTTPRoutes(ctx)
			return nil
		},
		func() error {
			info, _ = client.GetDocker[struct{ Swarm swarm.Info }](ctx, cli.Cluster(), "/info")
			return nil
		},
	)
	if err != nil {
		warn(cli, "cannot list the ports of the services: "+cli.Explain(err))
		return nil
	}
	checked, node := checkPorts(ctx, cli, services, info.Swarm)
	return cli.PrintMarked(endpointsPage(stack, state, services, routes, checked, node).String())
}

// checkPorts returns the state of the published ports by service name, and the IP address at which clients reach them on the
// node that answers the command. Both are only as complete as the user's token may read them.
func checkPorts(ctx context.Context, cli *command.CLI, services []swarm.Service, own swarm.Info) (checked map[string]api.Explanation, node string) {
	checked = map[string]api.Explanation{}
	var mu sync.Mutex
	var requests []func() error
	for _, s := range services {
		if len(s.Endpoint.Ports) == 0 {
			continue
		}
		requests = append(requests, func() error {
			state, err := cli.Cluster().Explain(ctx, s.ID, endpoint.ExplainParams{})
			mu.Lock()
			defer mu.Unlock()
			if err == nil {
				checked[s.Spec.Name] = state
			}
			return err
		})
	}
	node = cmp.Or(own.NodeAddr, "NODE")
	if len(requests) > 0 && own.NodeID != "" {
		requests = append(requests, func() error {
			found, err := client.GetDocker[swarm.Node](ctx, cli.Cluster(), "/nodes/"+url.PathEscape(own.NodeID))
			if public := api.PublicAddrOf(found.Spec.Labels); public.IsValid() {
				node = public.String()
			}
			return err
		})
	}
	_ = client.Together(requests...)
	return checked, node
}

// endpointsPage lists the routes and published ports of services. checked has the state of the ports by service name, as
// far as it is known. node is the IP address of one node.
func endpointsPage(
	stack, state string, services []swarm.Service, routes []api.HTTPRoute, checked map[string]api.Explanation, node string,
) *format.Page {
	slices.SortFunc(services, func(a, b swarm.Service) int { return strings.Compare(a.Spec.Name, b.Spec.Name) })
	var lines, closed []string
	isInMaintenance := false
	for _, s := range services {
		name := strings.TrimPrefix(s.Spec.Name, stack+"_")
		var places []string
		for _, r := range routes {
			if r.Service == s.Spec.Name && r.Rule != "" {
				places = append(places, routeURLs(r)...)
				isInMaintenance = isInMaintenance || r.Maintenance != nil
			}
		}
		hostIPs := api.HostIPsOf(s.Spec.Labels)
		for _, run := range portRuns(s.Endpoint.Ports, hostIPs, checked[s.Spec.Name]) {
			if why := whyClosed(s, run, checked); why != "" {
				closed = append(closed, name+": "+why)
				continue
			}
			places = append(places, portAddresses(run, hostIPs, node)...)
		}
		for _, place := range slices.Compact(places) {
			lines = append(lines, name+": "+place)
		}
	}
	var page format.Page
	switch {
	case len(lines) > 0:
		page.Line("Stack %s is %s, and can be reached at:", stack, state)
	case len(closed) > 0:
		page.Line("Stack %s is %s.", stack, state)
	default:
		page.Line("Stack %s is %s. It has no published ports and no routes.", stack, state)
	}
	for _, line := range lines {
		page.Line("  %s", line)
	}
	if isInMaintenance {
		page.Line(`Warning: maintenance mode is on, so visitors get status 503: end it with "shoal http maintenance off %s"`, stack)
	}
	if len(closed) > 0 {
		page.Line("Warning: these published ports do not accept connections:")
	}
	for _, line := range slices.Compact(closed) {
		page.Line("  %s", line)
	}
	return &page
}

// portRun is a published port, with the number of further ports that continue it as a range.
type portRun struct {
	swarm.PortConfig
	more uint32
}

// from returns the range of the run's length that begins with a port.
func (r portRun) from(first uint32) string {
	return api.PortRange{First: uint16(first), Last: uint16(first + r.more)}.String()
}

// portRuns joins the ports that differ only in their numbers, so that a range is shown once.
func portRuns(ports []swarm.PortConfig, hostIPs api.HostIPs, state api.Explanation) (runs []portRun) {
	continues := func(r portRun, p swarm.PortConfig) bool {
		next := r.PortConfig
		next.TargetPort += r.more + 1
		next.PublishedPort += r.more + 1
		ips := func(p swarm.PortConfig) []netip.Addr { return hostIPs.Of(string(p.Protocol), uint16(p.PublishedPort)) }
		return p == next && slices.Equal(ips(p), ips(r.PortConfig)) && notListening(state, p) == notListening(state, r.PortConfig)
	}
	last := map[swarm.PortConfigProtocol]int{} // The ports of different protocols alternate in a sorted list.
	for _, p := range ports {
		if i, ok := last[p.Protocol]; ok && continues(runs[i], p) {
			runs[i].more++
		} else {
			last[p.Protocol] = len(runs)
			runs = append(runs, portRun{PortConfig: p})
		}
	}
	return runs
}

// whyClosed returns why a published port does not accept connections, or "" if that is not known to be so.
func whyClosed(s swarm.Service, p portRun, checked map[string]api.Explanation) string {
	state, known := checked[s.Spec.Name]
	if known && state.Running == 0 && s.Spec.Labels[api.AutoscaleLabel] == "" { // A connection wakes a sleeping service.
		return "no task is running for port " + p.from(cmp.Or(p.PublishedPort, p.TargetPort))
	}
	return notListening(state, p.PortConfig)
}

// notListening returns the note that no task listens on a port, or "".
func notListening(state api.Explanation, p swarm.PortConfig) string {
	for _, note := range api.NotesWith(state.CodedNotes, api.ReasonNotListening) {
		if p.Protocol == swarm.PortConfigProtocolTCP && note.Ports().Contains(p.TargetPort) {
			return note.Text
		}
	}
	return ""
}

// simpleRule matches a routing rule that stands for one URL.
var simpleRule = lazyregexp.New("^Host\\(`([^`]+)`\\)(?: *&& *Path(?:Prefix)?\\(`([^`]+)`\\))?$")

// routeURLs returns the URLs of a route, or its rule if the rule is more than a list of URLs.
func routeURLs(r api.HTTPRoute) (urls []string) {
	scheme := "http://"
	if r.HTTPS {
		scheme = "https://"
	}
	for part := range strings.SplitSeq(r.Rule, "||") {
		match := simpleRule().FindStringSubmatch(strings.TrimSpace(part))
		if match == nil {
			return []string{"requests that match " + r.Rule}
		}
		urls = append(urls, scheme+match[1]+match[2])
	}
	return urls
}

// portAddresses describes where a published port can be reached.
func portAddresses(p portRun, hostIPs api.HostIPs, node string) (places []string) {
	target := fmt.Sprintf(" -> %s/%s", p.from(p.TargetPort), cmp.Or(p.Protocol, swarm.PortConfigProtocolTCP))
	published := p.from(p.PublishedPort)
	if p.PublishedPort == 0 {
		return []string{"a random port" + target + ", on the nodes that run its tasks"}
	}
	for _, addr := range hostIPs.Of(string(p.Protocol), uint16(p.PublishedPort)) {
		places = append(places, net.JoinHostPort(addr.String(), published)+target+", on the nodes that have this IP address")
	}
	switch {
	case len(places) > 0:
		return places
	case p.PublishMode == swarm.PortConfigPublishModeHost:
		return []string{"port " + published + target + ", on the nodes that run its tasks"}
	}
	return []string{net.JoinHostPort(node, published) + target + ", and on every other node"}
}
