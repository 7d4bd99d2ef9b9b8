package engine

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/events"
	"github.com/docker/docker/api/types/network"
)

// setEndpoints records the networks of a new container. Docker looks for them only when the container starts.
func (c *instance) setEndpoints(config *network.NetworkingConfig) {
	c.endpoints = map[string]*network.EndpointSettings{}
	if c.host.NetworkMode == "" || c.host.NetworkMode.IsDefault() {
		c.host.NetworkMode = container.NetworkMode(network.NetworkBridge)
	}
	if c.host.NetworkMode.IsContainer() {
		return
	}
	if config != nil {
		for name, endpoint := range config.EndpointsConfig {
			if name == network.NetworkDefault {
				name = network.NetworkBridge
			}
			c.endpoints[name] = cmp.Or(endpoint, &network.EndpointSettings{})
		}
	}
	if len(c.endpoints) == 0 {
		c.endpoints[string(c.host.NetworkMode)] = &network.EndpointSettings{}
	}
}

// joinNetworks gives a starting container its IP addresses and host ports.
func (e *Engine) joinNetworks(c *instance) error {
	const failed = "failed to set up container networking: "
	for _, ref := range slices.Sorted(maps.Keys(c.endpoints)) {
		endpoint := c.endpoints[ref]
		// A container that has run before does not accept a new network with the same name.
		n, err := e.findNetwork(cmp.Or(endpoint.NetworkID, ref))
		if err != nil {
			return notFound(failed+"%v", err)
		}
		delete(c.endpoints, ref) // The container may have named the network by its ID.
		c.endpoints[n.Name] = endpoint
		if err := e.join(c, n, endpoint); err != nil {
			return forbidden(failed+"%v", err)
		}
	}
	if err := e.bindPorts(c); err != nil {
		return internalError(failed+"driver failed programming external connectivity on endpoint %s (%s): %v", c.name, c.id, err)
	}
	return nil
}

func (e *Engine) join(c *instance, n *network.Inspect, endpoint *network.EndpointSettings) error {
	wanted := cmp.Or(endpoint.IPAMConfig, &network.EndpointIPAMConfig{})
	if len(n.IPAM.Config) > 0 {
		ipv4, err := e.chooseAddress(n, wanted.IPv4Address)
		if err != nil {
			return err
		}
		endpoint.IPAddress = ipv4.Addr().String()
		endpoint.IPPrefixLen = ipv4.Bits()
	}
	if wanted.IPv6Address != "" {
		ipv6, err := e.chooseAddress(n, wanted.IPv6Address)
		if err != nil {
			return err
		}
		endpoint.GlobalIPv6Address = ipv6.Addr().String()
		endpoint.GlobalIPv6PrefixLen = ipv6.Bits()
	}
	endpoint.NetworkID = n.ID
	endpoint.EndpointID = e.newID()
	if !isPredefinedNetwork(n.Name) {
		endpoint.DNSNames = slices.Concat([]string{c.name}, endpoint.Aliases, []string{c.id[:12]})
	}
	e.publishNetwork(n, events.ActionConnect, c.id)
	return nil
}

// chooseAddress returns the wanted IP address with the length of its subnet. If wanted is "", it returns a free IPv4 address.
func (e *Engine) chooseAddress(n *network.Inspect, wanted string) (netip.Prefix, error) {
	taken := map[string]bool{}
	for _, c := range e.activeOn(n) {
		taken[c.endpoints[n.Name].IPAddress] = true
		taken[c.endpoints[n.Name].GlobalIPv6Address] = true
	}
	if wanted == "" {
		if n.IPAM.Driver != "default" {
			return netip.Prefix{}, e.unsupported("IP addresses from the IPAM plugin %s", n.IPAM.Driver)
		}
		for _, subnet := range subnetsOf(n) {
			// The first two addresses are those of the subnet and of its gateway, and the last is for broadcasts.
			for addr := subnet.Masked().Addr().Next().Next(); addr.Is4() && subnet.Contains(addr.Next()); addr = addr.Next() {
				if !taken[addr.String()] {
					return netip.PrefixFrom(addr, subnet.Bits()), nil
				}
			}
		}
		return netip.Prefix{}, forbidden("no available IPv4 addresses on this network's address pools: %s (%s)", n.Name, n.ID)
	}
	addr, err := netip.ParseAddr(wanted)
	if err != nil {
		return netip.Prefix{}, invalid("invalid IP address: %s", wanted)
	}
	if taken[addr.String()] {
		return netip.Prefix{}, forbidden("Address already in use")
	}
	for _, subnet := range subnetsOf(n) {
		if subnet.Contains(addr) {
			return netip.PrefixFrom(addr, subnet.Bits()), nil
		}
	}
	return netip.Prefix{}, invalid("no configured subnet or ip-range contain the IP address %s", wanted)
}

func (e *Engine) leave(c *instance, endpoint *network.EndpointSettings) {
	if n, err := e.findNetwork(endpoint.NetworkID); err == nil && endpoint.EndpointID != "" {
		e.publishNetwork(n, events.ActionDisconnect, c.id)
	}
	*endpoint = network.EndpointSettings{
		IPAMConfig: endpoint.IPAMConfig,
		Aliases:    endpoint.Aliases,
		DriverOpts: endpoint.DriverOpts,
		NetworkID:  endpoint.NetworkID,
		DNSNames:   endpoint.DNSNames,
	}
}

func (e *Engine) releaseNetworks(c *instance) {
	for _, name := range slices.Sorted(maps.Keys(c.endpoints)) {
		e.leave(c, c.endpoints[name])
	}
	c.ports = nil
}

// addresses returns the IP addresses that a container has now, sorted.
func (c *instance) addresses() (all []netip.Addr) {
	if c.process == nil {
		return nil
	}
	for _, endpoint := range c.endpoints {
		for _, text := range []string{endpoint.IPAddress, endpoint.GlobalIPv6Address} {
			if text != "" {
				all = append(all, netip.MustParseAddr(text))
			}
		}
	}
	slices.SortFunc(all, netip.Addr.Compare)
	return all
}

// networkAndContainer returns the network in a request's path and a container, after the time that a change takes.
func (e *Engine) networkAndContainer(r *call, ref string) (*network.Inspect, *instance, error) {
	if err := e.work(r.life, 1); err != nil {
		return nil, nil, err
	}
	c, err := e.findContainer(ref)
	if err == nil {
		err = e.awaitStart(r.life, c)
	}
	if err != nil {
		return nil, nil, err
	}
	n, err := e.findNetwork(r.PathValue("id"))
	return n, c, err
}

func (e *Engine) connectNetwork(r *call) (any, error) {
	var request network.ConnectOptions
	if err := r.decode(&request); err != nil {
		return nil, err
	}
	n, c, err := e.networkAndContainer(r, request.Container)
	if err != nil {
		return nil, err
	}
	endpoint := cmp.Or(request.EndpointConfig, &network.EndpointSettings{})
	if c.process != nil {
		if c.endpoints[n.Name] != nil {
			return nil, forbidden("endpoint with name %s already exists in network %s", c.name, n.Name)
		}
		if err := e.join(c, n, endpoint); err != nil {
			return nil, err
		}
	}
	c.endpoints[n.Name] = endpoint
	return struct{}{}, nil
}

func (e *Engine) disconnectNetwork(r *call) (any, error) {
	var request network.DisconnectOptions
	if err := r.decode(&request); err != nil {
		return nil, err
	}
	n, c, err := e.networkAndContainer(r, request.Container)
	if err != nil {
		return nil, err
	}
	endpoint := c.endpoints[n.Name]
	if endpoint == nil {
		return nil, internalError("container %s is not connected to network %s", c.id, n.Name)
	}
	e.leave(c, endpoint)
	delete(c.endpoints, n.Name)
	return struct{}{}, nil
}
