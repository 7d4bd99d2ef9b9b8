package api

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// AddressesLabel is the cluster label that lists the floating IPs, separated by semicolons. Each floating IP
// is held by one node, and moves to another node if that node fails.
const AddressesLabel = SettingPrefix + "addresses"

// maxAddresses limits the number of floating IPs in a cluster, because a node repeatedly announces each
// floating IP that it holds.
const maxAddresses = 64

// FloatingAddress is a floating IP: an IP address that is held by one node at a time.
type FloatingAddress struct {
	Prefix      netip.Prefix // the IP address, with the prefix length of its subnet
	Constraints []string     // placement constraints that the node holding the floating IP must meet, in Swarm's syntax
	AnySite     bool         // true if the floating IP may move to a node that appears to be at another site
}

// anySite is the option that sets FloatingAddress.AnySite.
const anySite = "site=any"

// ParseFloatingAddress parses a floating IP of the form ADDRESS[/BITS][,constraint=EXPRESSION...][,site=any].
func ParseFloatingAddress(s string) (a FloatingAddress, err error) {
	parts := strings.Split(s, ",")
	text := strings.TrimSpace(parts[0])
	if single, err := netip.ParseAddr(text); err == nil && single.Zone() == "" {
		a.Prefix = netip.PrefixFrom(single, single.BitLen())
	} else if a.Prefix, err = netip.ParsePrefix(text); err != nil {
		return a, fmt.Errorf("%q is not an IP address with a prefix length, such as 192.0.2.10/24", text)
	}
	for _, part := range parts[1:] {
		if strings.TrimSpace(part) == anySite {
			a.AnySite = true
			continue
		}
		value, ok := strings.CutPrefix(strings.TrimSpace(part), "constraint=")
		if !ok || value == "" || strings.Contains(value, ";") {
			return a, fmt.Errorf("invalid option %q: a floating IP can be followed only by constraints such as "+
				"constraint=node.labels.NAME==VALUE, or by %s", part, anySite)
		}
		a.Constraints = append(a.Constraints, value)
	}
	return a, checkFloating(a.Prefix)
}

// checkFloating rejects IP addresses at which other machines cannot reach a host, such as loopback, network
// and broadcast addresses.
func checkFloating(p netip.Prefix) error {
	a := p.Addr()
	switch {
	case a.Is4In6():
		return fmt.Errorf("%s is an IPv4-mapped IPv6 address: write the plain IPv4 address, %s", a, a.Unmap())
	case !a.IsGlobalUnicast():
		return fmt.Errorf("%s is not an IP address that other networks can reach", a)
	case p.Bits() >= a.BitLen()-1: // A single IP address or a point-to-point link has no network address and no broadcast address.
		return nil
	case a == p.Masked().Addr():
		return fmt.Errorf("%s is the network address of its subnet: choose a host address in that subnet", p)
	case a.Is4() && !p.Contains(a.Next()):
		return fmt.Errorf("%s is the broadcast address of its subnet: choose a host address in that subnet", p)
	}
	return nil
}

// ParseFloatingAddresses parses the list of floating IPs in the value of AddressesLabel.
func ParseFloatingAddresses(v string) (all []FloatingAddress, err error) {
	if v == "" {
		return nil, nil
	}
	for one := range strings.SplitSeq(v, ";") {
		a, err := ParseFloatingAddress(one)
		if err != nil {
			return nil, err
		}
		if slices.ContainsFunc(all, func(o FloatingAddress) bool { return o.Prefix.Addr() == a.Prefix.Addr() }) {
			return nil, fmt.Errorf("floating IP %s is listed twice", a.Prefix.Addr())
		}
		all = append(all, a)
	}
	if len(all) > maxAddresses {
		return nil, errors.New("a swarm can have at most 64 floating IPs")
	}
	return all, nil
}

// String returns the floating IP in the format that ParseFloatingAddress accepts.
func (a FloatingAddress) String() string {
	text := a.Prefix.String()
	for _, c := range a.Constraints {
		text += ",constraint=" + c
	}
	if a.AnySite {
		text += "," + anySite
	}
	return text
}

// FormatFloatingAddresses formats a list of floating IPs as the value of AddressesLabel.
func FormatFloatingAddresses(all []FloatingAddress) string {
	texts := make([]string, 0, len(all))
	for _, a := range all {
		texts = append(texts, a.String())
	}
	return strings.Join(texts, ";")
}

// FloatingAddresses returns the cluster's floating IPs.
func (c *Cluster) FloatingAddresses() []FloatingAddress {
	all, err := ParseFloatingAddresses(c.Spec.Labels[AddressesLabel])
	if err != nil {
		return nil // This should not happen, because the label was validated when it was set.
	}
	return all
}

// AddressHolder records which node a floating IP is assigned to.
type AddressHolder struct {
	Addr   netip.Prefix
	NodeID string // "" if the node that held the floating IP was removed and no other node is at the same site
	// Site is the gateway MAC address (HostAddr.GatewayMAC) that the holding node last reported. The floating
	// IP moves only to nodes that report the same MAC address.
	Site string `json:",omitempty"`
	// OffLink lists the IDs of nodes that report the same Site, but got no answer when they looked up the
	// floating IP on their local network link.
	OffLink []string `json:",omitempty"`
}

// HostAddr is an IP address that the node's host has from its own network configuration, as opposed to a
// floating IP that the cluster assigns.
type HostAddr struct {
	Interface string
	Addr      netip.Prefix
	// Gateway is the IPv4 default gateway of the interface, and GatewayMAC is the gateway's MAC address, once
	// that is known. They distinguish sites that use the same private subnet. Only nodes in a WireGuard
	// network report these fields.
	Gateway    netip.Addr `json:",omitzero"`
	GatewayMAC string     `json:",omitempty"`
}

// HeldAddr is the status of a floating IP that a node was told to hold.
type HeldAddr struct {
	Addr    netip.Addr
	Problem string `json:",omitempty"` // why the node could not configure the floating IP; "" if the node has it
}

// TakenAddr is an IP address that is already in use by another machine on a node's local network link.
type TakenAddr struct {
	Addr      netip.Prefix
	Interface string // the node's network interface on that link
	MAC       string // the MAC address of the machine that uses the IP address
}

// HeldAddresses returns the floating IPs that are assigned to a node.
func (c *Cluster) HeldAddresses(nodeID string) (all []netip.Prefix) {
	for _, h := range c.AddressHolders {
		if h.NodeID == nodeID {
			all = append(all, h.Addr)
		}
	}
	return all
}

// HostAddrIn returns the node's own IP address in the subnet of a floating IP.
func (n *Node) HostAddrIn(a netip.Prefix) (own HostAddr, ok bool) {
	for _, h := range n.HostAddrs {
		if h.Addr.Masked() == a.Masked() {
			return h, true
		}
	}
	return own, false
}

// FeatureAddressCommand means that the daemon runs with --address-command, and can hold floating IPs
// outside its own subnets.
const FeatureAddressCommand Feature = "address-command"

// AddressStatus is the status of a floating IP as it is reported to clients.
type AddressStatus struct {
	Address     string   // the floating IP, with the prefix length of its subnet
	Constraints []string `json:",omitempty"`
	NodeID      string   `json:",omitempty"` // the ID of the node that the floating IP is assigned to
	Node        string   `json:",omitempty"` // the hostname of the node that the floating IP is assigned to
	Held        bool     // true if the node has configured the floating IP
	Problem     string   `json:",omitempty"` // the reason why no node holds the floating IP
	// OtherSite lists the names of nodes that are in the floating IP's subnet but never get the floating IP,
	// because they are at another site.
	OtherSite []string `json:",omitempty"`
}

// AddressCommandProblem returns the problem message for a floating IP whose --address-command failed. failure
// describes the failure, such as "exit status 3".
func AddressCommandProblem(failure string) string {
	return "the address command failed (" + failure + "): see the daemon's log on that node for the command's output"
}
