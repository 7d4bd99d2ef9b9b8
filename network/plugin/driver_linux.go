package plugin

import (
	"errors"
	"fmt"
	"net/netip"
	"strconv"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/network/netkit"
)

// These are option keys in the engine's requests. Options from `network create -o` are nested under genericOptions.
const (
	genericOptions = "com.docker.network.generic"
	internalOption = "com.docker.network.internal"
)

type ipamData struct {
	Pool    string
	Gateway string
}

type createNetworkRequest struct {
	NetworkID string
	Options   map[string]any
	IPv4Data  []ipamData
}

func (p *Plugin) createNetwork(req createNetworkRequest) (any, error) {
	generic, _ := req.Options[genericOptions].(map[string]any)
	id, _ := generic[OptionNetworkID].(string)
	if id == "" {
		return nil, fmt.Errorf("networks with driver %s cannot be created directly: the cluster creates them for its own tasks", Driver)
	}
	n := Network{ID: id}
	n.Internal, _ = req.Options[internalOption].(bool)
	n.Internal = n.Internal || generic[OptionInternal] == "true"
	n.Encrypted = generic[OptionEncrypted] == "true"
	if s, ok := generic[OptionMTU].(string); ok {
		mtu, err := strconv.Atoi(s)
		if err != nil || mtu < 576 || mtu > 65535 {
			return nil, fmt.Errorf("option %s: %q is not an MTU", OptionMTU, s)
		}
		n.MTU = mtu
	}
	for _, d := range req.IPv4Data {
		subnet, err := netip.ParsePrefix(d.Pool)
		if err != nil || !subnet.Addr().Is4() {
			return nil, fmt.Errorf("%q is not an IPv4 subnet", d.Pool)
		}
		n.Pools = append(n.Pools, subnet.Masked())
	}
	return struct{}{}, p.records.change(func(c *content) { c.Networks[req.NetworkID] = n })
}

type networkRequest struct{ NetworkID string }

func (p *Plugin) deleteNetwork(req networkRequest) (any, error) {
	if _, ok := p.records.network(req.NetworkID); !ok {
		return struct{}{}, nil
	}
	return struct{}{}, p.records.change(func(c *content) { delete(c.Networks, req.NetworkID) })
}

type createEndpointRequest struct {
	NetworkID, EndpointID string
	Interface             struct{ Address, AddressIPv6, MacAddress string }
	Options               struct {
		IfName string `json:"com.docker.network.endpoint.ifname"`
	}
}

func (p *Plugin) createEndpoint(req createEndpointRequest) (any, error) {
	addr, err := netip.ParsePrefix(req.Interface.Address)
	if err != nil || !addr.Addr().Is4() {
		return nil, fmt.Errorf("endpoint %s has no IPv4 address (%q)", req.EndpointID, req.Interface.Address)
	}
	n, _ := p.records.network(req.NetworkID)
	p.pairs.remove(pairKey{n.ID, req.Interface.MacAddress})
	e := Endpoint{NetworkID: req.NetworkID, Addr: addr, MAC: req.Interface.MacAddress, IfName: req.Options.IfName}
	if err := e.parseIPv6(req.Interface.AddressIPv6); err != nil {
		return nil, err
	}
	// The engine accepts a MAC address from the driver only if it did not send one itself.
	answer := map[string]string{}
	if e.MAC == "" {
		e.MAC = hardwareAddr(req.EndpointID).String()
		answer["MacAddress"] = e.MAC
	}
	err = p.records.change(func(c *content) { c.Endpoints[req.EndpointID] = e })
	return map[string]any{"Interface": answer}, err
}

type endpointRequest struct{ NetworkID, EndpointID, SandboxKey string }

type joinResponse struct {
	InterfaceName         struct{ SrcName, DstPrefix, DstName string }
	Gateway               string        `json:",omitempty"`
	GatewayIPv6           string        `json:",omitempty"`
	StaticRoutes          []staticRoute `json:",omitempty"`
	DisableGatewayService bool
}

type staticRoute struct {
	Destination string
	RouteType   int
	NextHop     string `json:",omitempty"`
}

// routeOnLink is libnetwork's route type for a directly connected route, which has no gateway.
const routeOnLink = 1

func (p *Plugin) join(req endpointRequest) (any, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	e, ok := p.records.endpoint(req.EndpointID)
	if !ok {
		return nil, fmt.Errorf("endpoint %s is not known; create the container anew", req.EndpointID)
	}
	if err := p.closed(e.Addr.Addr()); err != nil {
		return nil, err
	}
	n, _ := p.records.network(req.NetworkID) // n is the zero value if the network has no record.
	if n.MTU == 0 {
		var err error
		if n.MTU, err = netkit.ContainerMTU(n.Encrypted); err != nil {
			return nil, err
		}
	}
	if e.IPv6.IsValid() {
		n.MTU = max(n.MTU, netkit.MinIPv6MTU)
	}
	e.Sandbox = req.SandboxKey
	p.loosened.Delete(req.EndpointID)
	siblings := p.siblings(req.EndpointID, e)
	if err := attach(req.EndpointID, e, siblings, n.MTU); err != nil {
		return nil, errors.Join(err, detach(req.EndpointID))
	}
	if err := addSiblingRoutes(req.EndpointID, e, siblings); err != nil {
		return nil, errors.Join(err, detach(req.EndpointID))
	}
	if err := p.records.change(func(c *content) { c.Endpoints[req.EndpointID] = e }); err != nil {
		return nil, errors.Join(err, detach(req.EndpointID))
	}
	err := p.permitSendersOf(e)
	if err == nil && e.IPv6.IsValid() {
		// Check that the container may already receive packets at its IPv6 address. After this call, the
		// overlay network keeps its IPv6 firewall rules in place.
		err = p.closed(e.IPv6)
	}
	if err != nil {
		return nil, errors.Join(err, detach(req.EndpointID))
	}
	var resp joinResponse
	resp.InterfaceName.SrcName, resp.InterfaceName.DstPrefix = netkit.PeerIface(req.EndpointID), "eth"
	resp.InterfaceName.DstName = e.IfName
	// Without this flag, the engine would add its own interface for outbound access.
	resp.DisableGatewayService = true
	host, out := p.routesFor(n, e, siblings)
	if host {
		resp.StaticRoutes = []staticRoute{{Destination: netkit.Gateway.String() + "/32", RouteType: routeOnLink}}
		if e.IPv6.IsValid() {
			resp.StaticRoutes = append(resp.StaticRoutes, staticRoute{Destination: netkit.Gateway6.String() + "/128", RouteType: routeOnLink})
		}
	}
	_, others := p.subnetsAround(e.Addr.Addr())
	for _, s := range others {
		resp.StaticRoutes = append(resp.StaticRoutes, staticRoute{Destination: s.String(), RouteType: routeOnLink})
	}
	if e.IPv6.IsValid() {
		resp.StaticRoutes = append(resp.StaticRoutes, p.ipv6Routes(e)...)
	}
	if out {
		resp.Gateway = nextHop(e.Addr).String()
		if e.IPv6.IsValid() {
			resp.GatewayIPv6 = e.nextHop6().String()
		}
		if hasOtherGateway(p.state.Load(), e.Addr.Addr()) {
			// Schedule a later repair of the container's routes, in case this driver is not notified (through
			// Started) that the container has started.
			p.revisit()
		}
	}
	if p.addrs != nil {
		p.addrs.Joined(n.ID, e.Addr.Addr())
	}
	return resp, nil
}

// routesFor reports whether an endpoint gets its container's route to the host, and whether it gets the
// default route. Each route must exist only once, because engines fail on a duplicate. The choice cannot
// depend on the join order, which is arbitrary: a container that does not choose a source address for a
// datagram uses this endpoint's address, and for a task that must be the address at which clients reach it.
func (p *Plugin) routesFor(n Network, e Endpoint, siblings map[string]Endpoint) (host, out bool) {
	if p.addrs != nil {
		if yes, known := p.addrs.OwnsDefaultRoute(n.ID, e.Addr.Addr()); known {
			return yes, yes && !n.Internal
		}
	}
	return len(siblings) == 0, !n.Internal && !p.hasDefaultRoute(siblings)
}

// hasDefaultRoute reports whether one of a container's endpoints has the default route.
func (p *Plugin) hasDefaultRoute(endpoints map[string]Endpoint) bool {
	for _, e := range endpoints {
		if n, ok := p.records.network(e.NetworkID); ok && !n.Internal {
			return true
		}
	}
	return false
}

// nextHop returns the gateway that a container uses for addresses outside its subnet. The host answers ARP
// requests for all addresses, so any address except the container's own works. An address in the subnet is
// preferred, because it is reachable through the container's own interface regardless of the order in which
// the engine sets up several networks.
func nextHop(addr netip.Prefix) netip.Addr {
	if addr.Bits() > 30 {
		return netkit.Gateway
	}
	hop := addr.Masked().Addr().Next()
	if hop == addr.Addr() {
		hop = hop.Next()
	}
	return hop
}

func (p *Plugin) leave(req endpointRequest) (any, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	e, ok := p.records.endpoint(req.EndpointID)
	if err := p.removeInterfaces(req.EndpointID, e); err != nil {
		return nil, err
	}
	if !ok || e.Sandbox == "" {
		return struct{}{}, nil
	}
	if err := p.unpublish(e); err != nil {
		return nil, err
	}
	left := e
	left.Sandbox, left.Ports = "", nil
	return struct{}{}, errors.Join(p.records.change(func(c *content) { c.Endpoints[req.EndpointID] = left }), p.permitSendersOf(e))
}

// removeInterfaces removes an endpoint's interfaces, even if the routes to the container's other addresses
// cannot be updated right away. The periodic repair retries those routes.
func (p *Plugin) removeInterfaces(id string, e Endpoint) error {
	if err := removeSiblingRoutes(p.siblings(id, e)); err != nil {
		p.log.Warn("cannot update the routes to a container's remaining interfaces; retrying", zap.String("endpoint", id), zap.Error(err))
	}
	defer p.loosened.Delete(id)
	return detach(id)
}

func (p *Plugin) deleteEndpoint(req endpointRequest) (any, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	e, ok := p.records.endpoint(req.EndpointID)
	if err := p.removeInterfaces(req.EndpointID, e); err != nil {
		return nil, err
	}
	if !ok {
		return struct{}{}, nil
	}
	if err := p.unpublish(e); err != nil {
		return nil, err
	}
	return struct{}{}, errors.Join(p.records.change(func(c *content) { delete(c.Endpoints, req.EndpointID) }), p.permitSendersOf(e))
}
