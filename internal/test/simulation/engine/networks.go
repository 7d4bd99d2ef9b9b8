package engine

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/events"
	"github.com/docker/docker/api/types/network"
)

func (e *Engine) predefinedNetworks() []*network.Inspect {
	predefined := func(name, driver string) *network.Inspect {
		return &network.Inspect{
			ID: e.newID(), Name: name, Driver: driver, Scope: "local", Created: time.Now(), EnableIPv4: true, IPAM: network.IPAM{Driver: "default"},
		}
	}
	bridge := predefined(network.NetworkBridge, "bridge")
	bridge.IPAM.Config = []network.IPAMConfig{{Subnet: "172.17.0.0/16", Gateway: "172.17.0.1"}}
	bridge.Options = map[string]string{"com.docker.network.bridge.name": "docker0", "com.docker.network.bridge.default_bridge": "true"}
	return []*network.Inspect{bridge, predefined(network.NetworkHost, "host"), predefined(network.NetworkNone, "null")}
}

func isPredefinedNetwork(name string) bool {
	return name == network.NetworkBridge || name == network.NetworkHost || name == network.NetworkNone
}

// findNetwork returns the network that has a name, an ID or the beginning of an ID.
func (e *Engine) findNetwork(ref string) (*network.Inspect, error) {
	i := slices.IndexFunc(e.networks, func(n *network.Inspect) bool { return n.Name == ref })
	if i < 0 {
		i = slices.IndexFunc(e.networks, func(n *network.Inspect) bool { return strings.HasPrefix(n.ID, ref) })
	}
	if i < 0 {
		return nil, notFound("network %s not found", ref)
	}
	return e.networks[i], nil
}

// createNetwork accepts every driver, because network plugins are not called.
func (e *Engine) createNetwork(r *call) (any, error) {
	var request network.CreateRequest
	if err := r.decode(&request); err != nil {
		return nil, err
	}
	if err := e.work(r.life, 1); err != nil {
		return nil, err
	}
	switch {
	case request.ConfigFrom != nil && request.ConfigFrom.Network != "":
		return nil, e.unsupported("networks with ConfigFrom")
	case isPredefinedNetwork(request.Name):
		return nil, forbidden("operation is not permitted on predefined %s network ", request.Name)
	case slices.ContainsFunc(e.networks, func(n *network.Inspect) bool { return n.Name == request.Name }):
		return nil, conflict("network with name %s already exists", request.Name)
	}
	n := &network.Inspect{
		ID:         e.newID(),
		Name:       request.Name,
		Created:    time.Now(),
		Scope:      "local",
		Driver:     cmp.Or(request.Driver, "bridge"),
		EnableIPv4: true,
		EnableIPv6: request.EnableIPv6 != nil && *request.EnableIPv6,
		IPAM:       *cmp.Or(request.IPAM, &network.IPAM{}),
		Internal:   request.Internal,
		Attachable: request.Attachable,
		ConfigOnly: request.ConfigOnly,
		Options:    request.Options,
		Labels:     request.Labels,
	}
	n.IPAM.Driver = cmp.Or(n.IPAM.Driver, "default")
	if err := e.assignSubnet(n); err != nil {
		return nil, err
	}
	e.networks = append(e.networks, n)
	e.publishNetwork(n, events.ActionCreate, "")
	return newObject{network.CreateResponse{ID: n.ID}}, nil
}

// assignSubnet checks the subnets of a new network, and gives it a subnet from Docker's first pool if it has none.
func (e *Engine) assignSubnet(n *network.Inspect) error {
	for _, config := range n.IPAM.Config {
		subnet, err := netip.ParsePrefix(config.Subnet)
		if err != nil {
			return invalid("invalid network config:\ninvalid subnet %s: invalid CIDR block notation", config.Subnet)
		}
		if n.IPAM.Driver == "default" && !n.ConfigOnly && e.subnetInUse(subnet) {
			return forbidden("invalid pool request: Pool overlaps with other one on this address space")
		}
	}
	if len(n.IPAM.Config) > 0 || n.ConfigOnly {
		return nil
	}
	for second := byte(18); second < 32; second++ {
		if subnet := netip.PrefixFrom(netip.AddrFrom4([4]byte{172, second, 0, 0}), 16); !e.subnetInUse(subnet) {
			n.IPAM.Config = []network.IPAMConfig{{Subnet: subnet.String(), Gateway: subnet.Addr().Next().String()}}
			return nil
		}
	}
	return invalid("all predefined address pools have been fully subnetted")
}

func (e *Engine) subnetInUse(subnet netip.Prefix) bool {
	return slices.ContainsFunc(e.networks, func(n *network.Inspect) bool {
		return n.IPAM.Driver == "default" && !n.ConfigOnly && slices.ContainsFunc(subnetsOf(n), subnet.Overlaps)
	})
}

func subnetsOf(n *network.Inspect) (subnets []netip.Prefix) {
	for _, config := range n.IPAM.Config {
		subnets = append(subnets, netip.MustParsePrefix(config.Subnet)) // assignSubnet has checked the text.
	}
	return subnets
}

func (e *Engine) publishNetwork(n *network.Inspect, action events.Action, containerID string) {
	attributes := map[string]string{"name": n.Name, "type": n.Driver}
	if containerID != "" {
		attributes["container"] = containerID
	}
	e.publish(events.NetworkEventType, action, n.ID, attributes)
}

func (e *Engine) listNetworks(r *call) (any, error) {
	filter, err := e.filtersOf(r, "id", "name", "driver", "label", "scope", "type")
	if err != nil {
		return nil, err
	}
	list := []*network.Inspect{}
	for _, n := range e.networks {
		kind := "custom"
		if isPredefinedNetwork(n.Name) {
			kind = "builtin"
		}
		named := filter.Match("id", n.ID) && filter.Match("name", n.Name) && filter.MatchKVList("label", n.Labels)
		if named && filter.ExactMatch("driver", n.Driver) && filter.ExactMatch("scope", n.Scope) && filter.ExactMatch("type", kind) {
			list = append(list, n)
		}
	}
	return list, nil
}

func (e *Engine) inspectNetwork(r *call) (any, error) {
	n, err := e.findNetwork(r.PathValue("id"))
	if err != nil {
		return nil, err
	}
	if cmp.Or(r.query("scope"), n.Scope) != n.Scope {
		return nil, notFound("network %s not found", r.PathValue("id"))
	}
	inspected := *n
	inspected.Containers = map[string]network.EndpointResource{}
	for _, c := range e.activeOn(n) {
		endpoint := c.endpoints[n.Name]
		resource := network.EndpointResource{Name: c.name, EndpointID: endpoint.EndpointID}
		if endpoint.IPAddress != "" {
			resource.IPv4Address = fmt.Sprintf("%s/%d", endpoint.IPAddress, endpoint.IPPrefixLen)
		}
		inspected.Containers[c.id] = resource
	}
	return inspected, nil
}

// activeOn returns the containers that have an endpoint in a network. Stopped containers have none.
func (e *Engine) activeOn(n *network.Inspect) (active []*instance) {
	for _, c := range e.containers {
		if endpoint := c.endpoints[n.Name]; endpoint != nil && endpoint.EndpointID != "" {
			active = append(active, c)
		}
	}
	return active
}

func (e *Engine) removeNetwork(r *call) (any, error) {
	if err := e.work(r.life, 1); err != nil {
		return nil, err
	}
	n, err := e.findNetwork(r.PathValue("id"))
	if err != nil {
		return nil, err
	}
	return nil, e.deleteNetwork(n)
}

func (e *Engine) deleteNetwork(n *network.Inspect) error {
	if isPredefinedNetwork(n.Name) {
		return forbidden("%s is a pre-defined network and cannot be removed", n.Name)
	}
	var endpoints []string
	for _, c := range e.activeOn(n) {
		endpoints = append(endpoints, fmt.Sprintf("name:%q id:%q", c.name, c.endpoints[n.Name].EndpointID[:12]))
	}
	if len(endpoints) > 0 {
		return forbidden("error while removing network: network %s has active endpoints (%s)", n.Name, strings.Join(endpoints, ", "))
	}
	e.networks = slices.DeleteFunc(e.networks, func(other *network.Inspect) bool { return other == n })
	e.publishNetwork(n, events.ActionDestroy, "")
	return nil
}

func (e *Engine) pruneNetworks(r *call) (any, error) {
	filter, err := e.filtersOf(r, "label")
	if err != nil {
		return nil, err
	}
	var report network.PruneReport
	for _, n := range slices.Clone(e.networks) {
		if !n.ConfigOnly && filter.MatchKVList("label", n.Labels) && e.deleteNetwork(n) == nil {
			report.NetworksDeleted = append(report.NetworksDeleted, n.Name)
		}
	}
	return report, nil
}
