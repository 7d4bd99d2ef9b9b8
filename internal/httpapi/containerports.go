package httpapi

import (
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strconv"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/go-connections/nat"

	"shoal/internal/api"
)

// Containers on the cluster's networks get their own published ports from the mesh. The engine
// does not know their numbers, so its answers lack them.

// showContainers adapts an answer about containers: it has the cluster's IDs of networks, and all
// published ports.
func (e *engine) showContainers(ctx context.Context, answer []byte) []byte {
	return e.showPorts(e.showNetworks(ctx, answer))
}

// addressOfContainer matches the address of a container on a network in any answer of the engine.
var addressOfContainer = regexp.MustCompile(`"IPAddress":"([0-9.]+)"`)

// showPorts adds the ports that the mesh publishes to a container or a list of them. Most answers have
// none, and stay unchanged.
func (e *engine) showPorts(answer []byte) []byte {
	if e.published == nil || !slices.ContainsFunc(addressOfContainer.FindAllSubmatch(answer, -1), func(m [][]byte) bool {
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

// listedPorts adds ports to those of a list. What is published is not listed as exposed.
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

// shownIPs returns the addresses of a port as engines write them.
func shownIPs(p api.Port) (out []string) {
	for _, a := range p.HostIPs {
		out = append(out, a.String())
	}
	if out == nil {
		out = []string{netip.IPv4Unspecified().String()}
	}
	return out
}
