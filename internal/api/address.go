package api

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// AddressesLabel is the cluster's label with its floating addresses, separated by semicolons: each is held
// by one node, and moves to another if that node is lost.
const AddressesLabel = SettingPrefix + "addresses"

// maxAddresses bounds the floating addresses of a cluster: holders repeat their announcement of each.
const maxAddresses = 64

// FloatingAddress is an address that one node holds.
type FloatingAddress struct {
	Prefix      netip.Prefix // the address, with the length of its subnet
	Constraints []string     // that its node must meet, in Swarm's syntax
}

// ParseFloatingAddress reads ADDRESS/BITS[,constraint=EXPRESSION...].
func ParseFloatingAddress(s string) (a FloatingAddress, err error) {
	parts := strings.Split(s, ",")
	text := strings.TrimSpace(parts[0])
	if a.Prefix, err = netip.ParsePrefix(text); err != nil {
		return a, fmt.Errorf("%q is not an address with the length of its subnet, such as 192.0.2.10/24", text)
	}
	for _, part := range parts[1:] {
		value, ok := strings.CutPrefix(strings.TrimSpace(part), "constraint=")
		if !ok || value == "" || strings.Contains(value, ";") {
			return a, fmt.Errorf("%q: after the address there may only be constraint=node.labels.NAME==VALUE and the like", part)
		}
		a.Constraints = append(a.Constraints, value)
	}
	return a, checkFloating(a.Prefix)
}

// checkFloating refuses addresses that no host can have for others.
func checkFloating(p netip.Prefix) error {
	a := p.Addr()
	switch {
	case a.Is4In6():
		return fmt.Errorf("%s: write the IPv4 address itself, %s", a, a.Unmap())
	case !a.IsGlobalUnicast():
		return fmt.Errorf("%s is not an address that other networks can reach", a)
	case p.IsSingleIP():
		return fmt.Errorf("%s: the length must be that of the subnet that the nodes are in, such as /24", p)
	case p.Bits() >= a.BitLen()-1: // a link between two hosts has neither of the following
		return nil
	case a == p.Masked().Addr():
		return fmt.Errorf("%s is the address of the network itself: choose one of a host in it", p)
	case a.Is4() && !p.Contains(a.Next()):
		return fmt.Errorf("%s is the broadcast address of its network: choose one of a host in it", p)
	}
	return nil
}

// ParseFloatingAddresses reads the value of AddressesLabel.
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
			return nil, fmt.Errorf("%s is there twice", a.Prefix.Addr())
		}
		all = append(all, a)
	}
	if len(all) > maxAddresses {
		return nil, errors.New("a swarm has at most 64 addresses of its own")
	}
	return all, nil
}

// String returns the address as ParseFloatingAddress reads it.
func (a FloatingAddress) String() string {
	text := a.Prefix.String()
	for _, c := range a.Constraints {
		text += ",constraint=" + c
	}
	return text
}

// FormatFloatingAddresses returns the value of AddressesLabel.
func FormatFloatingAddresses(all []FloatingAddress) string {
	texts := make([]string, 0, len(all))
	for _, a := range all {
		texts = append(texts, a.String())
	}
	return strings.Join(texts, ";")
}

// FloatingAddresses returns the cluster's floating addresses.
func (c *Cluster) FloatingAddresses() []FloatingAddress {
	all, err := ParseFloatingAddresses(c.Spec.Labels[AddressesLabel])
	if err != nil {
		return nil // it was validated when it was set
	}
	return all
}

// AddressHolder is the node that a floating address is assigned to.
type AddressHolder struct {
	Addr   netip.Prefix
	NodeID string
}

// HostAddr is an address that a node's own configuration gives it.
type HostAddr struct {
	Interface string
	Addr      netip.Prefix
}

// HeldAddr is a floating address that a node was told to hold.
type HeldAddr struct {
	Addr    netip.Addr
	Problem string `json:",omitempty"` // why the node does not have it; "" if it has
}

// TakenAddr is an address that another machine on a node's link has.
type TakenAddr struct {
	Addr      netip.Prefix
	Interface string // of the node
	MAC       string // of the other machine
}

// HeldAddresses returns the floating addresses that a node should have.
func (c *Cluster) HeldAddresses(nodeID string) (all []netip.Prefix) {
	for _, h := range c.AddressHolders {
		if h.NodeID == nodeID {
			all = append(all, h.Addr)
		}
	}
	return all
}

// InterfaceIn returns the interface on which a node is in the subnet of a floating address.
func (n *Node) InterfaceIn(a netip.Prefix) (name string, ok bool) {
	for _, h := range n.HostAddrs {
		if h.Addr.Masked() == a.Masked() {
			return h.Interface, true
		}
	}
	return "", false
}

// AddressStatus tells clients about a floating address.
type AddressStatus struct {
	Address     string   // with the length of its subnet
	Constraints []string `json:",omitempty"`
	NodeID      string   `json:",omitempty"` // of the holder
	Node        string   `json:",omitempty"` // its hostname
	Held        bool     // the node has it
	Problem     string   `json:",omitempty"` // why no node has it
}

// AddressCommandProblem returns the problem of a floating address whose command has failed, such as with "exit status 3".
func AddressCommandProblem(failure string) string {
	return "the address command failed (" + failure + "): its output is in the log of the daemon on that node"
}

// PublicProblem returns the problem without the output of an address command. Nodes of earlier releases report a
// failed command as "/PATH: exit status N: OUTPUT".
func (h HeldAddr) PublicProblem() string {
	if !strings.HasPrefix(h.Problem, "/") {
		return h.Problem
	}
	_, rest, _ := strings.Cut(h.Problem, ": ")
	failure, _, _ := strings.Cut(rest, ": ")
	if !strings.HasPrefix(failure, "exit status ") {
		failure = "no exit status"
	}
	return AddressCommandProblem(failure)
}
