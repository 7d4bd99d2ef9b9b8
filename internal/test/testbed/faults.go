package testbed

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"

	"github.com/vishvananda/netlink"
)

// Faults describes how the router of a simulated site disrupts traffic.
type Faults struct {
	// BlockUDP drops all UDP packets, as some office firewalls do.
	BlockUDP bool `json:"blockUDP,omitempty"`
	// MTU limits the packet size in both directions, and 0 means no limit. The router fragments larger
	// packets, or rejects them with an ICMP error.
	MTU int `json:"mtu,omitempty"`
	// BlackHole drops the IP fragments and ICMP errors that result from the MTU limit.
	BlackHole bool `json:"blackHole,omitempty"`
	// Portal makes the router a captive portal: it answers every new TCP
	// connection with an HTTP redirect, and forwards nothing.
	Portal bool `json:"portal,omitempty"`
}

// portalScript answers a connection with a captive portal redirect, and keeps reading so that closing the
// connection does not send a TCP reset. It waits for the first byte of the request, because Go's HTTP client
// drops a connection on which a response arrives too early.
const portalScript = `busybox head -c 1 >/dev/null; ` +
	`printf 'HTTP/1.1 302 Found\r\nLocation: http://portal.example/login\r\nContent-Length: 0\r\n\r\n'; cat >/dev/null`

// SetFaults replaces the faults that the site's router injects. The router keeps its NAT mappings.
func (s *Site) SetFaults(ctx context.Context, f Faults) error {
	if f.MTU != 0 && (f.MTU < 576 || f.MTU > 1500) {
		return fmt.Errorf("MTU %d: use 576 to 1500", f.MTU)
	}
	r := s.Router()
	if f.Portal {
		if err := r.startPortal(ctx); err != nil {
			return err
		}
	}
	s.state.Faults = f
	return errors.Join(
		r.setTable(ctx, "faults", f.rules()), r.setTable(ctx, "netdev faults", f.linkRules()), s.setMTU(), s.bed.state.write(),
	)
}

func (f Faults) rules() (rules string) {
	if f.BlockUDP {
		rules += "\nchain firewall { type filter hook forward priority filter; meta l4proto udp drop; }"
	}
	if f.BlackHole {
		rules += "\nchain silent { type filter hook output priority filter; icmp type destination-unreachable drop; }"
	}
	if f.Portal {
		rules += "\nchain portal { type nat hook prerouting priority dstnat; iif br0 meta l4proto tcp redirect to :80; }"
		rules += "\nchain closed { type filter hook forward priority filter; policy drop; }"
	}
	return rules
}

// linkRules returns nftables rules that drop IP fragments in the egress hook. The IP hooks would not see
// fragments, because conntrack has already reassembled them there.
func (f Faults) linkRules() (rules string) {
	if f.BlackHole {
		for _, link := range []string{portName, bridgeName} {
			rules += fmt.Sprintf("\nchain %[1]s { type filter hook egress device %[1]s priority filter; ip frag-off & 0x3fff != 0 drop; }", link)
		}
	}
	return rules
}

// setMTU sets the MTU on the router's routes. Setting the MTU of a veth interface would not work, because a
// veth passes large packets that have not been segmented yet, and sends no ICMP errors.
func (s *Site) setMTU() error {
	nl, err := s.Router().netlink()
	if err != nil {
		return err
	}
	defer nl.Close()
	routes, err := nl.RouteList(nil, netlink.FAMILY_V4)
	for _, route := range routes {
		route.MTU, route.Flags = s.state.Faults.MTU, 0
		err = errors.Join(err, nl.RouteReplace(&route))
	}
	if err != nil {
		return fmt.Errorf("set the MTU of %s: %w", s.state.Name, err)
	}
	return nil
}

// startPortal starts the server of the simulated captive portal, unless the server is already running.
func (h *Host) startPortal(ctx context.Context) error {
	if up, err := h.running(func(argv []string) bool { return slices.Contains(argv, portalScript) }); up || err != nil {
		return err
	}
	d, err := h.startDaemon("portal.log", "busybox", "nc", "-ll", "-p", "80", "-e", "/bin/sh", "-c", portalScript)
	if err != nil {
		return err
	}
	return d.await(ctx, func(ctx context.Context) error {
		conn, err := h.Dial(ctx, "tcp", net.JoinHostPort("localhost", "80"))
		if err != nil {
			return err
		}
		return conn.Close()
	})
}
