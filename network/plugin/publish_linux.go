package plugin

import (
	"context"
	"errors"
	"fmt"
	"net/netip"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// publishRequest is the engine's request to publish a container's ports.
type publishRequest struct {
	NetworkID, EndpointID string
	Options               struct {
		Ports []portBinding `json:"com.docker.network.portmap"`
	}
}

type portBinding struct {
	Proto       byte
	Port        uint16
	HostIP      string
	HostPort    uint16
	HostPortEnd uint16
}

var protocols = map[byte]string{6: "tcp", 17: "udp", 132: "sctp"}

// publish handles the engine's request to publish a container's ports, which arrives for the network that has
// the container's default route. It opens the ports of standalone containers on this node. It ignores tasks,
// because the managers publish their ports through the routing mesh.
func (p *Plugin) publish(req publishRequest) (any, error) {
	e, known := p.records.endpoint(req.EndpointID)
	n, ours := p.records.network(e.NetworkID)
	if !known || !ours || len(req.Options.Ports) == 0 || p.addrs == nil || !p.addrs.IsStandalone(n.ID, e.Addr.Addr()) {
		return struct{}{}, nil
	}
	want, err := portRequests(req.Options.Ports, e.IPv6.IsValid() || p.state.Load().PublishesOnIPv6())
	if err != nil {
		return nil, err
	}
	if p.ports == nil {
		return nil, fmt.Errorf("this node cannot publish ports of containers on cluster networks")
	}
	ctx, cancel := context.WithTimeout(context.Background(), callTime)
	defer cancel()
	p.choice.Lock()
	defer p.choice.Unlock()
	ports, err := p.ports.Choose(ctx, want)
	if err != nil {
		return nil, err
	}
	// Save the record first, so that the ports are not forgotten if the daemon is killed between the two steps.
	if err := p.setPorts(req.EndpointID, ports); err != nil {
		return nil, err
	}
	return struct{}{}, p.forwardPorts(ctx, e, ports)
}

// forwardPorts forwards ports of this node to a container, for each of the container's IP addresses.
func (p *Plugin) forwardPorts(ctx context.Context, e Endpoint, ports []api.Port) error {
	err := p.ports.Publish(ctx, e.Addr.Addr(), ports)
	if e.IPv6.IsValid() {
		err = errors.Join(err, p.ports.Publish(ctx, e.IPv6, ports))
	}
	return err
}

// portRequests converts the engine's port bindings for a container to port requests. ipv6 says whether IPv6
// clients can reach the container. A binding on the IPv6 wildcard address is skipped if it would duplicate
// the IPv4 binding.
func portRequests(bindings []portBinding, ipv6 bool) (out []PortRequest, err error) {
	seen := map[portBinding]bool{}
	for _, b := range bindings {
		protocol, ok := protocols[b.Proto]
		if !ok {
			return nil, fmt.Errorf("port %d: protocol %d cannot be published", b.Port, b.Proto)
		}
		r := PortRequest{Port: api.Port{Protocol: protocol, Target: b.Port}, First: b.HostPort, Last: max(b.HostPort, b.HostPortEnd)}
		if b.HostIP != "" {
			a, err := netip.ParseAddr(b.HostIP)
			if err != nil {
				return nil, fmt.Errorf("port %d: %w", b.Port, err)
			}
			if a = a.Unmap(); a.Is6() && !a.IsUnspecified() && !ipv6 {
				return nil, fmt.Errorf("port %d on %s: the container has no IPv6 address on its network: specify an IPv4 address", b.Port, a)
			}
			if !a.IsUnspecified() {
				r.HostIPs = []netip.Addr{a}
			}
		}
		if r.HostIPs == nil {
			b.HostIP = ""
		}
		if b.HostPort != 0 && seen[b] {
			continue // The engine sends the same binding once for IPv4 and once for IPv6.
		}
		seen[b] = true
		out = append(out, r)
	}
	return out, nil
}

// withdraw closes a container's published ports. The engine calls it when the container leaves the network or
// another network gets the container's default route.
func (p *Plugin) withdraw(req endpointRequest) (any, error) {
	e, ok := p.records.endpoint(req.EndpointID)
	if !ok || len(e.Ports) == 0 {
		return struct{}{}, nil
	}
	if err := p.unpublish(e); err != nil {
		return nil, err
	}
	return struct{}{}, p.setPorts(req.EndpointID, nil)
}

func (p *Plugin) unpublish(e Endpoint) error {
	if len(e.Ports) == 0 || p.ports == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), callTime)
	defer cancel()
	return p.forwardPorts(ctx, e, nil)
}

func (p *Plugin) setPorts(endpointID string, ports []api.Port) error {
	return p.records.change(func(c *content) {
		if e, ok := c.Endpoints[endpointID]; ok {
			e.Ports = ports
			c.Endpoints[endpointID] = e
		}
	})
}

// republish reopens the published ports of containers that were running when the previous daemon exited. The
// engine does not send those ports again.
func (p *Plugin) republish() {
	if p.ports == nil {
		return
	}
	for id, e := range p.records.endpoints() {
		if len(e.Ports) == 0 {
			continue
		}
		if err := p.forwardPorts(context.Background(), e, e.Ports); err != nil {
			p.log.Error("cannot open the published ports of a container", zap.String("endpoint", id), zap.Stringer("address", e.Addr.Addr()), zap.Error(err))
		}
	}
}
