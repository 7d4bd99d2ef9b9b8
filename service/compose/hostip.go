package compose

import (
	"cmp"
	"errors"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/sets"
)

// hostIPs returns the value of the label that restricts a service's published ports to specific host IP
// addresses. It returns "" if the ports are published on all IP addresses, and none has to say so; see needsAddress.
func (c converter) hostIPs(path string, s types.ServiceConfig) (label string, wrong error) {
	ports := s.Ports
	var (
		entries api.HostIPs
		common  []netip.Addr // the host IP address that all ports so far have in common; valid only while the variable "same" is true
		same    = true
		chosen  string // the host IP address of a port that has no published port number yet
	)
	defaultIP := c.defaultHostIP(s)
	for i, p := range ports {
		p.HostIP = cmp.Or(p.HostIP, defaultIP)
		addr, err := c.hostIP(path, p)
		wrong = errors.Join(wrong, err)
		if addr.IsUnspecified() && !needsAddress(s, p) {
			addr = netip.Addr{}
		}
		if i == 0 {
			common = []netip.Addr{addr}
		}
		same = same && common[0] == addr
		first, last, err := publishedRange(p.Published)
		if err != nil {
			continue // Skip the invalid port, because the code that converts the service's ports to an endpoint spec reports this error.
		}
		if first == 0 && addr.IsValid() && !addr.IsUnspecified() {
			chosen = p.HostIP
		}
		for n := first; n <= last && n != 0; n++ {
			entries = append(entries, api.HostIP{Addr: addr, Port: uint16(n), Protocol: strings.ToLower(p.Protocol)})
		}
	}
	if c.checker.merged[path+".ports"] { // A port in a later Compose file replaces the same port from an earlier file.
		entries = lastOfEachPort(entries, func(e api.HostIP) api.SocketPort { return api.SocketPort{Protocol: e.Protocol, Number: e.Port} })
	}
	entries = slices.DeleteFunc(sets.Unique(entries), func(e api.HostIP) bool { return !e.Addr.IsValid() })
	switch {
	case wrong != nil || len(ports) == 0:
		return "", wrong
	case same && common[0].IsUnspecified() && len(entries) >= len(ports):
		// An entry without a port would also cover the ports that a user adds later.
	case same && common[0].IsValid():
		return common[0].String(), nil
	case chosen != "":
		return "", c.checker.errorAt(path+".ports", "a port on host IP address %s has no published port number, which is "+
			"required when other ports of the service use a different IP address: set a published port number", chosen)
	}
	if len(entries) > api.ManyPorts {
		entries = entries.Joined()
	}
	return entries.String(), nil
}

// hostBindingOption is the option of a bridge network that sets the IP address of the ports that name none.
const hostBindingOption = "com.docker.network.bridge.host_binding_ipv4"

// defaultHostIP returns the IP address to which a network of a service restricts the service's ports, or "".
func (c converter) defaultHostIP(s types.ServiceConfig) string {
	for _, key := range slices.Sorted(maps.Keys(networksOf(s))) {
		// 0.0.0.0 restricts nothing, and does not say that each port is public on purpose.
		if ip := c.model.Networks[key].DriverOpts[hostBindingOption]; ip != "" && ip != "0.0.0.0" {
			return ip
		}
	}
	return ""
}

// needsAddress reports whether a deployment may refuse a port that does not name its IP address: a TCP port of a database,
// or of a service with routes. For other ports, 0.0.0.0 says nothing.
func needsAddress(s types.ServiceConfig, p types.ServicePortConfig) bool {
	labels := copied(s.Deploy).Labels
	hasRoutes := api.OnIngress(labels) || api.ForTraefik(labels)
	isTCP := strings.EqualFold(cmp.Or(p.Protocol, "tcp"), "tcp")
	return isTCP && (hasRoutes || api.DatabaseOn(uint16(p.Target)) != "")
}

// hostIP returns the host IP address that a port names, or the zero Addr if it names none. Both 0.0.0.0 and :: mean all
// addresses of both IP versions.
func (c converter) hostIP(path string, p types.ServicePortConfig) (netip.Addr, error) {
	if p.HostIP == "" {
		return netip.Addr{}, nil
	}
	addr, err := netip.ParseAddr(strings.Trim(p.HostIP, "[]"))
	switch addr = addr.Unmap(); {
	case err != nil:
		return netip.Addr{}, c.checker.errorAt(path+".ports", "host_ip %q of port %d is not a valid IP address", p.HostIP, p.Target)
	case addr.IsUnspecified():
		return netip.IPv4Unspecified(), nil
	}
	return addr, nil
}
