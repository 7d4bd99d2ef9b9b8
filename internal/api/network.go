package api

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"
)

// Network is a network of the cluster: an overlay network, or a node-local one.
type Network struct {
	Meta
	Spec    swarm.NetworkSpec
	Subnets []Subnet // empty for a node-local network
	VNI     uint32   // 0 for a node-local network
	// IPv6 is what its IPv6 addresses begin with; zero if it has none. It is the cluster's IPv6Pool, or
	// shorter if a user chose it.
	IPv6 netip.Prefix `json:",omitzero"`
}

// OverlayDriver is the driver of networks that connect tasks on different nodes.
const OverlayDriver = "overlay"

// Driver returns the name of the network's driver.
func (n *Network) Driver() string {
	if d := n.Spec.DriverConfiguration; d != nil && d.Name != "" {
		return d.Name
	}
	return OverlayDriver
}

// NodeLocal reports whether each node creates the network by itself, with a driver of
// its engine such as macvlan. The engine then assigns the addresses.
func (n *Network) NodeLocal() bool { return n.Driver() != OverlayDriver }

// NodeLocalNetworks returns the node-local networks that a spec refers to.
func NodeLocalNetworks(t *swarm.TaskSpec, get func(id string) (*Network, bool)) (out []*Network) {
	for _, a := range t.Networks {
		if n, ok := get(a.Target); ok && n.NodeLocal() {
			out = append(out, n)
		}
	}
	return out
}

// GrowthRanges returns the parts of the cluster's pools that contain the network's
// subnets, including those that it may get later. It is empty if the user chose the
// subnets, because such a network gets no others. An encrypted network has its subnets
// close together: nodes drop unencrypted traffic to its whole growth range, as it may
// contain subnets that they have not received yet, and that should not be half of a
// company's addresses.
func (n *Network) GrowthRanges(pools []netip.Prefix) []netip.Prefix {
	if n.HasUserSubnets() || len(n.Subnets) == 0 {
		return nil
	}
	if !n.Encrypted() {
		return pools
	}
	first := n.Subnets[0].Prefix
	for _, p := range pools {
		if p.Contains(first.Addr()) {
			return []netip.Prefix{netip.PrefixFrom(first.Addr(), max(p.Bits(), first.Bits()-nearby)).Masked()}
		}
	}
	return nil
}

// nearby limits an encrypted network to 256 subnets: its prefix is 8 bits shorter than
// theirs.
const nearby = 8

// HasUserSubnets reports whether the user chose the network's subnets.
func (n *Network) HasUserSubnets() bool { return n.hasUserSubnet(false) }

// OptionEncrypted is the driver option that encrypts the network's traffic between
// nodes.
const OptionEncrypted = "encrypted"

// Encrypted reports whether the network's traffic between nodes is encrypted.
func (n *Network) Encrypted() bool {
	return n.Spec.DriverConfiguration != nil && Encrypts(n.Spec.DriverConfiguration.Options)
}

// Encrypts reports whether driver options ask for encryption. As in Docker, the option
// needs no value.
func Encrypts(options map[string]string) bool {
	value, given := options[OptionEncrypted]
	on, err := strconv.ParseBool(value)
	return given && (on || err != nil)
}

// ContainerAttachment connects a standalone container to an attachable network. Its
// node requests it when the container is connected, and releases it afterwards.
type ContainerAttachment struct {
	Meta
	NodeID    string
	NetworkID string
	Wanted    netip.Addr   `json:",omitzero"`  // the address that the user asked for
	Addr      netip.Prefix `json:",omitzero"`  // zero until allocated
	Dual      bool         `json:",omitempty"` // see Attachment
	Err       string       `json:",omitempty"` // why no address can be allocated
	// Names are the container's names on the network, its own name first.
	Names []string `json:",omitempty"`
}

// Kind implements Object.
func (*ContainerAttachment) Kind() Kind { return KindContainerAttachment }

// Kind implements Object.
func (*Network) Kind() Kind { return KindNetwork }

// Subnet is an address range of a network.
type Subnet struct {
	Prefix  netip.Prefix
	Range   netip.Prefix `json:",omitzero"` // the part that addresses are allocated from; zero for all of Prefix
	Gateway netip.Addr   // reserved for tools that expect one; traffic uses the link-local gateway
	// Aux are addresses that the user reserves for other purposes, by name.
	Aux map[string]netip.Addr `json:",omitempty"`
}

// Attachment is a task's connection to a network.
type Attachment struct {
	NetworkID string
	Addr      netip.Prefix // address with the subnet's prefix length, e.g. 10.0.0.7/24
	Aliases   []string     `json:",omitempty"`
	// Dual is set if it also has the network's IPv6 address that belongs to Addr.
	Dual bool `json:",omitempty"`
}

// Endpoint tells a node how a service is reached: everything that the routing mesh,
// VIPs and DNS need. Backends are only the tasks that may get new connections: they are
// RUNNING and should be.
type Endpoint struct {
	ServiceID   string
	ServiceName string
	// Stack is the service's stack; "" for none.
	Stack string `json:",omitempty"`
	VIPs  []VIP
	Ports []Port // only ingress ports; host ports belong to the tasks
	// BoundPorts are the ingress ports that are open only on some addresses of a node, as they are
	// sent. Nodes of earlier releases would open them on all, so these must not find them in Ports.
	// See PutHostIPs.
	BoundPorts []Port `json:",omitempty"`
	HostIP     string `json:",omitempty"` // the service's HostIPLabel
	// ProxyProtocol announces TCP clients to the service's tasks by PROXY protocol v2;
	// see Settings.
	ProxyProtocol bool `json:",omitempty"`
	// Wake is how the service gets a task when it has none; nil if clients are refused.
	Wake *Wake `json:",omitempty"`
	// Canary says which clients of another service this one gets, as its new version.
	Canary *Canary `json:",omitempty"`
	// WebPorts are those of 80 and 443 that the service has for itself; see Service.WebPorts: all nodes
	// then leave HTTP to them.
	WebPorts []uint16 `json:",omitempty"`
	// HTTP has the labels that concern HTTP routes; see HTTPLabels.
	HTTP map[string]string `json:",omitempty"`
	// Prefer is the label of nodes by which clients are led to tasks nearby; "" for none. See
	// PreferLabel.
	Prefer string `json:",omitempty"`
	Scope  *Scope `json:",omitempty"` // of the service
	// Names are the service's names on each of its networks, whether or not it has
	// tasks.
	Names    []ServiceNames `json:",omitempty"`
	Backends []Backend      // ordered by task ID
}

// ServiceNames are a service's names on one network, besides its own name.
type ServiceNames struct {
	NetworkID string
	Aliases   []string `json:",omitempty"`
}

// Serves reports whether a task is a backend of the endpoint. It needs the backends
// ordered by task ID.
func (e *Endpoint) Serves(taskID string) bool {
	if e == nil {
		return false
	}
	_, ok := slices.BinarySearchFunc(e.Backends, taskID, func(b Backend, id string) int { return strings.Compare(b.TaskID, id) })
	return ok
}

// VIP is a service's virtual address on one network.
type VIP struct {
	NetworkID string
	Addr      netip.Addr
}

// Port is one published port.
type Port struct {
	Protocol  string // tcp, udp or sctp
	Target    uint16 // port inside the container
	Published uint16 // port on every node, or on one in host mode
	// HostIPs are the only addresses of the node on which it is open; none for all.
	HostIPs []netip.Addr `json:",omitempty"`
}

// Backend is a task that serves an Endpoint.
type Backend struct {
	TaskID   string
	NodeID   string
	Slot     int
	Networks []Attachment
	// Hosts are names of its container besides the task's name: its hostname and the
	// short form of its ID.
	Hosts []string `json:",omitempty"`
	// Ports are the ports that it publishes only on its own node, as that node reported
	// them.
	Ports []Port `json:",omitempty"`
	// BoundPorts are those of them that are open only on some addresses of the node, with these, as
	// they are sent: see Endpoint. The addresses are of the task's own revision. During an update, the
	// service's may differ.
	BoundPorts []Port `json:",omitempty"`
	// Exposed is the only TCP port that its image exposes; see Task.
	Exposed uint16 `json:",omitempty"`
	// Listening is what its node found on its ports, if one of them is closed.
	Listening *Listening `json:",omitempty"`
	// Zone is its node's value of the label in Prefer.
	Zone string `json:",omitempty"`
	Stay bool   `json:",omitempty"` // see Stays
}

// Peer is another node, with what this one needs to know about it.
type Peer struct {
	NodeID   string
	Hostname string
	Addr     string     // host:port of its only TLS port
	Manager  bool       // it may become the leader
	DataPath netip.Addr // address that tunnels to it end at
	Second   Second     `json:",omitzero"`
	// WireGuard holds its keys for encrypted networks.
	WireGuard WireGuard `json:",omitzero"`
	Down      bool      `json:",omitempty"` // the managers consider it DOWN
	// Networkless is set if it has none of the cluster's networks.
	Networkless bool         `json:",omitempty"`
	Underlay    NodeUnderlay `json:",omitzero"`
	// Relay and Metered are set by RelayLabel and MeteredLabel.
	Relay   bool `json:",omitempty"`
	Metered bool `json:",omitempty"`
}

// WireGuard is what other nodes need to exchange encrypted traffic with a node. Private
// keys never leave their node.
type WireGuard struct {
	// Key is the public key that the node uses, in the format of WireGuard's tools; ""
	// if it has none.
	Key string `json:",omitempty"`
	// Next is the key that it will use once the other nodes have it, and Last the one
	// that it used before.
	Next string `json:",omitempty"`
	Last string `json:",omitempty"`
	// Error says why the node cannot encrypt.
	Error string `json:",omitempty"`
}

// Works reports whether the node can exchange traffic on encrypted networks.
func (w WireGuard) Works() bool { return w.Key != "" && w.Error == "" }

// WhyNot returns the reason why the node cannot encrypt.
func (w WireGuard) WhyNot() string {
	if w.Error != "" {
		return w.Error
	}
	return "its daemon is of a version before encrypted networks, or has not come up yet"
}

// SetWireGuard sets a node's keys, and the time since when it uses the current one.
func (n *Node) SetWireGuard(w WireGuard, now time.Time) {
	switch {
	case w.Key == "":
		n.WireGuardSince = time.Time{}
	case w.Key != n.WireGuard.Key:
		n.WireGuardSince = now.UTC()
	}
	n.WireGuard = w
}

// Remote is a task on another node that this node needs routes to. It exists as long as
// the task may send or receive, even while it only finishes open connections and is not
// a backend any more. Standalone containers are listed under the IDs of their
// attachments, including those on this node: it must know which ones it holds.
type Remote struct {
	TaskID   string
	NodeID   string
	Networks []Attachment
	Names    []string `json:",omitempty"` // of a standalone container; a task's names are in its service's Endpoint
	// Service is the task's service, on networks where some tasks do not accept all clients.
	Service *Identity `json:",omitempty"`
}

// PortOwner is the process or container that holds a port on a node.
type PortOwner struct {
	Protocol string
	Port     uint16
	Owner    string // such as "nginx (pid 123)" or "container db"; "" if unknown
}

// HeldPorts are the ports of a node that something other than the mesh uses.
type HeldPorts struct {
	Ports map[string][]uint16 `json:",omitempty"` // by protocol
	// Passing are UDP ports that are not listed, because clients use them for moments.
	Passing PortRange `json:",omitzero"`
	// Incomplete is set if others are not listed, either.
	Incomplete bool `json:",omitempty"`
}

// MayHave reports whether something may use a port. Nil says nothing of any.
func (h *HeldPorts) MayHave(protocol string, port uint16) bool {
	return h == nil || h.Incomplete || protocol == "udp" && h.Passing.Contains(uint32(port)) || slices.Contains(h.Ports[protocol], port)
}

// ParseSubnets reads addresses and subnets, separated by commas.
func ParseSubnets(list string) (subnets []netip.Prefix, err error) {
	for part := range strings.SplitSeq(list, ",") {
		if part = strings.TrimSpace(part); part == "" {
			continue
		}
		p, err := ParseSubnet(part)
		if err != nil {
			return nil, err
		}
		subnets = append(subnets, p)
	}
	if len(subnets) == 0 {
		return nil, errors.New("it names nobody: write addresses or subnets, such as 192.0.2.7,10.0.0.0/8")
	}
	return subnets, nil
}

// ParseSubnet reads a subnet or an address.
func ParseSubnet(s string) (netip.Prefix, error) {
	if a, err := netip.ParseAddr(s); err == nil {
		a = a.Unmap().WithZone("")
		return netip.PrefixFrom(a, a.BitLen()), nil
	}
	p, err := netip.ParsePrefix(s)
	if err != nil {
		return p, fmt.Errorf("%q is no address or subnet: write one such as 192.0.2.7 or 10.0.0.0/8", s)
	}
	if a := p.Addr(); a.Is4In6() && p.Bits() >= 96 {
		p = netip.PrefixFrom(a.Unmap(), p.Bits()-96)
	}
	return p.Masked(), nil
}

// TrustedProxiesLabel is the cluster's label with the proxies in front of its HTTP routes.
const TrustedProxiesLabel = HTTPLabel + ".trusted-proxies"

// TrustedProxies returns the proxies that tell who the client of an HTTP request is; nil if there
// are none.
func (c *Cluster) TrustedProxies() []netip.Prefix {
	subnets, err := ParseSubnets(c.Spec.Labels[TrustedProxiesLabel])
	if err != nil {
		return nil // they were validated when they were set
	}
	return subnets
}
