package compose

import (
	"bytes"
	"context"
	"net/netip"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	"github.com/docker/docker/api/types/swarm"
)

// OverridePort is a port that a service publishes only because of an override file that the user has not named. Such a
// file is usually meant for one developer's machine, where it opens a database to local tools.
type OverridePort struct {
	// Service is the service's name in the cluster.
	Service, File string
	// Port has the target port, the protocol, and the published port, which is 0 if the cluster chooses it.
	Port swarm.PortConfig
}

// withoutOverride loads the Compose files without the override file that Discover has added. It returns nil if there is
// no such file, or if that file cannot add a port.
func withoutOverride(ctx context.Context, details types.ConfigDetails, in Input, vars substitution) *types.Project {
	if in.Discovery.override == "" {
		return nil
	}
	content := details.ConfigFiles[1].Content
	if !slices.ContainsFunc([]string{"ports", "extends", "include"}, func(field string) bool { return bytes.Contains(content, []byte(field)) }) {
		return nil
	}
	details.ConfigFiles = details.ConfigFiles[:1]
	model, err := load(ctx, details, in, vars)
	if err != nil {
		return &types.Project{} // The first file does not work alone, so no port is published without the other.
	}
	return model
}

// writtenPort identifies an entry of a service's ports.
type writtenPort struct {
	hostIP, published, protocol string
	target                      uint32
}

// noteOverridePorts sets the OverridePorts of a stack. Ports on a loopback address are not open to other machines.
func (c converter) noteOverridePorts(out *Stack, written *types.Project) {
	if c.withoutOverride == nil {
		return
	}
	without := c.withoutOverride.AllServices()
	for _, key := range written.ServiceNames() {
		had := map[writtenPort]bool{}
		for _, p := range without[key].Ports {
			had[writtenPort{p.HostIP, p.Published, p.Protocol, p.Target}] = true
		}
		for _, p := range written.Services[key].Ports {
			addr, _ := netip.ParseAddr(strings.Trim(p.HostIP, "[]")) // The conversion has checked the address and the range.
			first, _, _ := publishedRange(p.Published)
			if addr.IsLoopback() || had[writtenPort{p.HostIP, p.Published, p.Protocol, p.Target}] {
				continue
			}
			port := swarm.PortConfig{TargetPort: p.Target, PublishedPort: uint32(first), Protocol: swarm.PortConfigProtocol(p.Protocol)}
			out.OverridePorts = append(out.OverridePorts, OverridePort{Service: scope(c.stack, out.KeyOf(key)), File: c.discovery.override, Port: port})
		}
	}
}
