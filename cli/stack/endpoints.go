package stack

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
	"github.com/shoal-cluster/shoal/cluster/lib/lazyregexp"
)

// printEndpoints prints where the services of a stack can be reached. The deployment has succeeded by then, so a
// failed request is only a warning. state is the result of printer.stackState.
func printEndpoints(ctx context.Context, cli *command.CLI, stack, state string) error {
	services, err := stackServices(ctx, cli, stack)
	if err != nil {
		warn(cli, "cannot list the ports of the services: "+cli.Explain(err))
		return nil
	}
	// A limited token may not be allowed to read the routes.
	routes, _ := cli.Cluster().HTTPRoutes(ctx)
	checked := map[string]api.Explanation{}
	for _, s := range services {
		if len(s.Endpoint.Ports) == 0 {
			continue
		}
		if state, err := cli.Cluster().Explain(ctx, s.ID, endpoint.ExplainParams{}); err == nil {
			checked[s.Spec.Name] = state
		}
	}
	return cli.PrintMarked(endpointsPage(stack, state, services, routes, checked, nodeAddress(ctx, cli)).String())
}

// nodeAddress returns the IP address at which clients reach the node that answers the command, as far as the user's
// token may read it.
func nodeAddress(ctx context.Context, cli *command.CLI) string {
	info, _ := cli.Client.Info(ctx)
	node, _, _ := cli.Client.NodeInspectWithRaw(ctx, info.Swarm.NodeID)
	if public := api.PublicAddrOf(node.Spec.Labels); public.IsValid() {
		return public.String()
	}
	return cmp.Or(info.Swarm.NodeAddr, "NODE")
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
		for _, port := range s.Endpoint.Ports {
			if why := whyClosed(s, port, checked); why != "" {
				closed = append(closed, name+": "+why)
				continue
			}
			places = append(places, portAddresses(port, api.HostIPsOf(s.Spec.Labels), node)...)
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

// whyClosed returns why a published port does not accept connections, or "" if that is not known to be so.
func whyClosed(s swarm.Service, p swarm.PortConfig, checked map[string]api.Explanation) string {
	state, known := checked[s.Spec.Name]
	if known && state.Running == 0 && s.Spec.Labels[api.AutoscaleLabel] == "" { // A connection wakes a sleeping service.
		return fmt.Sprintf("no task is running for port %d", cmp.Or(p.PublishedPort, p.TargetPort))
	}
	for _, note := range api.NotesWith(state.CodedNotes, api.ReasonNotListening) {
		if p.Protocol == swarm.PortConfigProtocolTCP && note.Port == p.TargetPort {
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
func portAddresses(p swarm.PortConfig, hostIPs api.HostIPs, node string) (places []string) {
	target := fmt.Sprintf(" -> %d/%s", p.TargetPort, cmp.Or(p.Protocol, swarm.PortConfigProtocolTCP))
	published := strconv.Itoa(int(p.PublishedPort))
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
