package api

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"
)

// HostIPLabel is the service label that lists the node IP addresses to which the service's published ports
// are bound. Docker's service spec has no field for this setting.
const HostIPLabel = SettingPrefix + "host-ip"

// HostIP is an IP address to which a published port is bound. An entry without a port applies to all ports
// that no other entry names.
type HostIP struct {
	Addr     netip.Addr
	Port     uint16 `json:",omitempty"`
	Protocol string `json:",omitempty"` // Protocol is the protocol of Port.
	// LastPort is set if the entry is for a range of ports that begins with Port.
	LastPort uint16 `json:",omitempty"`
}

// Ports returns the ports that the entry names.
func (h HostIP) Ports() PortRange { return PortRange{First: h.Port, Last: max(h.Port, h.LastPort)} }

// Names reports whether the entry names a published port.
func (h HostIP) Names(protocol string, published uint32) bool {
	return h.Port != 0 && h.Protocol == protocol && h.Ports().Contains(published)
}

// String formats the entry in the syntax of HostIPLabel.
func (h HostIP) String() string {
	if h.Port == 0 {
		return h.Addr.String()
	}
	text := net.JoinHostPort(h.Addr.String(), h.Ports().String())
	if h.Protocol != "tcp" {
		text += "/" + h.Protocol
	}
	return text
}

// HostIPs are the entries of a HostIPLabel.
type HostIPs []HostIP

// ParseHostIPs parses the value of HostIPLabel.
func ParseHostIPs(label string) (HostIPs, error) {
	if label == "" {
		return nil, nil
	}
	var out HostIPs
	for entry := range strings.SplitSeq(label, ",") {
		entry = strings.TrimSpace(entry)
		if a, err := netip.ParseAddr(strings.Trim(entry, "[]")); err == nil {
			out = append(out, HostIP{Addr: a.Unmap()})
			continue
		}
		withPorts, ok := parseHostIPWithPorts(entry)
		if !ok {
			return nil, fmt.Errorf("%q is neither an IP address nor an IP address with a port", entry)
		}
		out = append(out, withPorts)
	}
	return out, nil
}

// parseHostIPWithPorts parses an entry such as 127.0.0.1:5432 or [::1]:10000-20000/udp.
func parseHostIPWithPorts(entry string) (HostIP, bool) {
	at, protocol, named := strings.Cut(entry, "/")
	if !named {
		protocol = "tcp"
	}
	host, ports, err := net.SplitHostPort(at)
	addr, addrErr := netip.ParseAddr(host)
	ranges, portsErr := ParsePortRanges(ports)
	if cmp.Or(err, addrErr, portsErr) != nil || len(ranges) != 1 || !slices.Contains([]string{"tcp", "udp", "sctp"}, protocol) {
		return HostIP{}, false
	}
	h := HostIP{Addr: addr.Unmap(), Port: ranges[0].First, Protocol: protocol}
	if ranges[0].Last != h.Port {
		h.LastPort = ranges[0].Last
	}
	return h, true
}

// Joined returns the entries with each range of ports as one entry.
func (h HostIPs) Joined() (joined HostIPs) {
	for rest := h; len(rest) > 0; {
		first, count := rest[0], 1
		for first.Port != 0 && count < len(rest) && rest[count] == first.after(count) {
			count++
		}
		if count < minPortRun {
			count = 1
		} else {
			first.LastPort = rest[count-1].Port
		}
		joined = append(joined, first)
		rest = rest[count:]
	}
	return joined
}

// after returns the entry for the port that is n higher.
func (h HostIP) after(n int) HostIP {
	h.Port += uint16(n)
	return h
}

// HasRange reports whether an entry names a range of ports, which older nodes cannot read.
func (h HostIPs) HasRange() bool {
	return slices.ContainsFunc(h, func(e HostIP) bool { return e.LastPort != 0 })
}

// String formats the entries in the syntax of HostIPLabel.
func (h HostIPs) String() string {
	var all []string
	for _, e := range h {
		all = append(all, e.String())
	}
	return strings.Join(all, ",")
}

// Of returns the sorted IP addresses to which a published port is bound. It returns nil if the port is bound
// to all IP addresses.
func (h HostIPs) Of(protocol string, published uint16) []netip.Addr {
	var own, rest []netip.Addr
	for _, e := range h {
		switch {
		case e.Port == 0:
			rest = append(rest, e.Addr)
		case e.Names(protocol, uint32(published)):
			own = append(own, e.Addr)
		}
	}
	if own == nil {
		own = rest
	}
	if slices.ContainsFunc(own, netip.Addr.IsUnspecified) {
		return nil
	}
	slices.SortFunc(own, netip.Addr.Compare)
	return slices.Compact(own)
}

// Restrict reports whether an entry names a specific IP address, and not 0.0.0.0.
func (h HostIPs) Restrict() bool {
	return slices.ContainsFunc(h, func(e HostIP) bool { return !e.Addr.IsUnspecified() })
}

// Covers reports whether the user has chosen an IP address for a port. That includes 0.0.0.0, which says that the port is
// public on purpose.
func (h HostIPs) Covers(p swarm.PortConfig) bool {
	protocol := string(cmp.Or(p.Protocol, swarm.PortConfigProtocolTCP))
	return slices.ContainsFunc(h, func(e HostIP) bool { return e.Port == 0 || e.Names(protocol, p.PublishedPort) })
}

// HostIPsOf returns the HostIPLabel entries from a service's labels. The label was validated when the service
// was stored.
func HostIPsOf(labels map[string]string) HostIPs {
	all, _ := ParseHostIPs(labels[HostIPLabel])
	return all
}
