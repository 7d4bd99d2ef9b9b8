package compose

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"sort"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// endpoint converts the ports and the endpoint mode of a Compose service to a Swarm endpoint spec.

func (c converter) endpoint(path string, ports []types.ServicePortConfig, d *types.DeployConfig) (*swarm.EndpointSpec, error) {
	e := &swarm.EndpointSpec{Mode: swarm.ResolutionMode(strings.ToLower(d.EndpointMode))}
	var wrong error
	isListed := map[swarm.PortConfig]bool{}
	for _, p := range ports {
		first, last, err := publishedRange(p.Published)
		if err != nil {
			wrong = errors.Join(wrong, c.checker.errorAt(path+".ports", "published port %q is not a port number or a range such as 8000-8010", p.Published))
		}
		for published := first; published <= last; published++ {
			port := swarm.PortConfig{
				Protocol: swarm.PortConfigProtocol(p.Protocol), TargetPort: p.Target, PublishedPort: published, PublishMode: swarm.PortConfigPublishMode(p.Mode),
			}
			isOverridden := c.checker.merged[path+".ports"] && published != 0
			// Skip a duplicate entry that publishes the same port on another host IP address.
			if p.HostIP == "" || isOverridden || !isListed[port] {
				e.Ports = append(e.Ports, port)
			}
			isListed[port] = true
		}
	}
	if c.checker.merged[path+".ports"] { // A later Compose file overrides the target of the published port.
		e.Ports = lastOfEachPort(e.Ports, func(p swarm.PortConfig) api.SocketPort {
			return api.SocketPort{Protocol: string(p.Protocol), Number: uint16(p.PublishedPort)}
		})
	}
	// This sort is not stable, but it gives the same order as the Docker CLI, which sorts in the same way.
	sort.Slice(e.Ports, func(i, j int) bool { return e.Ports[i].PublishedPort < e.Ports[j].PublishedPort })
	return e, wrong
}

// lastOfEachPort removes the items that a later item with the same published port replaces. Items without a port number stay.
func lastOfEachPort[T any](items []T, published func(T) api.SocketPort) (kept []T) {
	last := map[api.SocketPort]int{}
	for i, item := range items {
		last[published(item)] = i
	}
	for i, item := range items {
		if port := published(item); port.Number == 0 || last[port] == i {
			kept = append(kept, item)
		}
	}
	return kept
}

// publishedRange parses a published port, which can be empty, a number or a range.
func publishedRange(text string) (first, last uint32, err error) {
	if text == "" {
		return 0, 0, nil
	}
	from, to, isRange := strings.Cut(text, "-")
	a, err := strconv.ParseUint(from, 10, 16)
	if err != nil || !isRange {
		return uint32(a), uint32(a), err
	}
	b, err := strconv.ParseUint(to, 10, 16)
	if err == nil && b < a {
		err = strconv.ErrRange
	}
	return uint32(a), uint32(b), err
}

// attachments converts the networks of a Compose service. On each network, the service gets its name from the
// Compose file as an alias.
func (c converter) attachments(path, key string, s types.ServiceConfig) ([]swarm.NetworkAttachmentConfig, error) {
	var list []swarm.NetworkAttachmentConfig
	var wrong error
	networks := networksOf(s)
	for _, name := range slices.Sorted(maps.Keys(networks)) {
		config := networks[name]
		if _, described := c.model.Networks[name]; !described && name != "default" {
			wrong = errors.Join(wrong, c.undefined(path+".networks."+name, "network", name))
			continue
		}
		a := swarm.NetworkAttachmentConfig{Target: c.networkName(name)}
		if config != nil {
			a.Aliases = slices.Clone(config.Aliases)
			a.DriverOpts = maps.Clone(config.DriverOpts)
		}
		if container.NetworkMode(a.Target).IsUserDefined() && config.ServiceNameAliasEnabled() {
			a.Aliases = append(a.Aliases, key)
		}
		list = append(list, a)
	}
	sort.Slice(list, func(i, j int) bool { return list[i].Target < list[j].Target })
	return list, wrong
}

// hosts returns the lines for /etc/hosts. They keep the order of the Compose file if extra_hosts is a list,
// and are sorted by host name if extra_hosts is a mapping.
func (c converter) hosts(path string, list types.HostsList) []string {
	first := map[string]int{} // The position of each host name in the list. It is 0 if there is no position, as in a mapping.
	for i, line := range c.checker.hosts[path+".extra_hosts"] {
		host, _, found := strings.Cut(line, "=")
		if !found {
			host, _, _ = strings.Cut(line, ":")
		}
		if first[host] == 0 {
			first[host] = i + 1
		}
	}
	names := slices.SortedFunc(maps.Keys(list), func(a, b string) int {
		return cmp.Or(cmp.Compare(first[a], first[b]), strings.Compare(a, b))
	})
	var lines []string
	for _, host := range names {
		for _, ip := range list[host] {
			lines = append(lines, ip+" "+host)
		}
	}
	return lines
}

func dns(s types.ServiceConfig) *swarm.DNSConfig {
	if s.DNS == nil && s.DNSSearch == nil && len(s.DNSOpts) == 0 {
		return nil
	}
	return &swarm.DNSConfig{Nameservers: s.DNS, Search: s.DNSSearch, Options: s.DNSOpts}
}
