package service

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// ingressPorts formats the ports that are published on every node, combining consecutive ports into a range.
// A port that is bound only to specific IP addresses is listed once per IP address.
func ingressPorts(ports []swarm.PortConfig, bound api.HostIPs) string {
	addresses := func(p swarm.PortConfig) []netip.Addr { return bound.Of(string(p.Protocol), uint16(p.PublishedPort)) }
	ports = slices.DeleteFunc(slices.Clone(ports), func(p swarm.PortConfig) bool { return p.PublishMode != swarm.PortConfigPublishModeIngress })
	slices.SortFunc(ports, func(a, b swarm.PortConfig) int {
		return cmp.Or(cmp.Compare(a.Protocol, b.Protocol), cmp.Compare(a.PublishedPort, b.PublishedPort), cmp.Compare(a.TargetPort, b.TargetPort))
	})
	var out []string
	for i := 0; i < len(ports); {
		first, last := ports[i], ports[i]
		for i++; i < len(ports); i++ {
			next := ports[i]
			if next.Protocol != last.Protocol || next.PublishedPort != last.PublishedPort+1 || next.TargetPort != last.TargetPort+1 ||
				!slices.Equal(addresses(next), addresses(first)) {
				break
			}
			last = next
		}
		text := fmt.Sprintf(":%s->%s/%s", span(first.PublishedPort, last.PublishedPort), span(first.TargetPort, last.TargetPort), first.Protocol)
		open := addresses(first)
		if len(open) == 0 {
			out = append(out, "*"+text)
		}
		for _, a := range open {
			out = append(out, a.String()+text)
		}
	}
	return strings.Join(out, ", ")
}

func span(first, last uint32) string {
	if first == last {
		return strconv.Itoa(int(first))
	}
	return fmt.Sprintf("%d-%d", first, last)
}
