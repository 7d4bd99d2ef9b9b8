package httpapi

import (
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"strconv"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/go-connections/nat"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/lazyregexp"
)

// The published ports of containers on cluster networks are served by the routing mesh. Docker Engine does
// not know these port numbers, so shoal adds them to the engine's responses.

// showContainers rewrites a Docker Engine response about containers so that it has the cluster's network IDs
// and all published ports.
func (e *engine) showContainers(ctx context.Context, answer []byte) []byte {
	return e.showPorts(e.showNetworks(ctx, answer))
}

// addressOfContainer matches a container's IP address on a network in any response from Docker Engine.
var addressOfContainer = lazyregexp.New(`"IPAddress":"([0-9.]+)"`)

// showPorts adds the ports that the routing mesh publishes to a response about a container or a list of
// containers. Most responses have no such ports and stay unchanged.
func (e *engine) showPorts(answer []byte) []byte {
	if e.published == nil || !slices.ContainsFunc(addressOfContainer().FindAllSubmatch(answer, -1), func(m [][]byte) bool {
		return len(e.portsAt(string(m[1]))) > 0
	}) {
		return answer
	}
	var list []json.RawMessage
	if json.Unmarshal(answer, &list) == nil {
		for i := range list {
			list[i] = e.showPorts(list[i])
		}
		return raw(list)
	}
	var c, settings map[string]json.RawMessage
	var networks map[string]struct{ IPAddress string }
	if json.Unmarshal(answer, &c) != nil || json.Unmarshal(c["NetworkSettings"], &settings) != nil || json.Unmarshal(settings["Networks"], &networks) != nil {
		return answer
	}
	var ports []api.Port
	for _, n := range networks {
		ports = append(ports, e.portsAt(n.IPAddress)...)
	}
	if _, listed := c["Names"]; listed {
		c["Ports"] = raw(listedPorts(c["Ports"], ports))
		return raw(c)
	}
	bound := nat.PortMap{}
	_ = json.Unmarshal(settings["Ports"], &bound)
	if bound == nil {
		bound = nat.PortMap{}
	}
	for _, p := range ports {
		at := nat.Port(fmt.Sprintf("%d/%s", p.Target, p.Protocol))
		for _, ip := range shownIPs(p) {
			bound[at] = append(bound[at], nat.PortBinding{HostIP: ip, HostPort: strconv.Itoa(int(p.Published))})
		}
	}
	settings["Ports"] = raw(bound)
	c["NetworkSettings"] = raw(settings)
	return raw(c)
}

func (e *engine) portsAt(addr string) []api.Port {
	at, err := netip.ParseAddr(addr)
	if err != nil {
		return nil
	}
	return e.published(at)
}

// listedPorts adds published ports to the ports of a container list entry. A port that is published is no
// longer listed as merely exposed.
func listedPorts(known json.RawMessage, ports []api.Port) []container.Port {
	all := []container.Port{}
	_ = json.Unmarshal(known, &all)
	all = slices.DeleteFunc(all, func(k container.Port) bool {
		return k.PublicPort == 0 && slices.ContainsFunc(ports, func(p api.Port) bool { return p.Target == k.PrivatePort && p.Protocol == k.Type })
	})
	for _, p := range ports {
		for _, ip := range shownIPs(p) {
			all = append(all, container.Port{IP: ip, PrivatePort: p.Target, PublicPort: p.Published, Type: p.Protocol})
		}
	}
	return all
}

// shownIPs returns the host IP addresses of a published port in the format that Docker Engine uses.
func shownIPs(p api.Port) (out []string) {
	for _, a := range p.HostIPs {
		out = append(out, a.String())
	}
	if out == nil {
		out = []string{netip.IPv4Unspecified().String()}
	}
	return out
}
