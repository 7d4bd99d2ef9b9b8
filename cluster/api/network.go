package api

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/lib/parse"
)

// Network is a network of the cluster: an overlay network, or a node-local one.
type Network struct {
	Meta
	Spec    swarm.NetworkSpec
	Subnets []Subnet // empty for a node-local network
	VNI     uint32   // 0 for a node-local network
	// IPv6 is the prefix of the network's IPv6 addresses, or zero if the network has no IPv6. It is the
	// cluster's IPv6Pool, or a shorter prefix if a user chose one.
	IPv6 netip.Prefix `json:",omitzero"`
	// FormerIPv6 keeps the IPv6 prefix after IPv6 was turned off. Containers that still have an address with
	// this prefix keep using it.
	FormerIPv6 netip.Prefix `json:",omitzero"`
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

// NodeLocal reports whether each node creates the network locally, with a Docker network driver such as
// macvlan. The Docker engine then assigns the IP addresses.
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

// GrowthRanges returns the parts of the cluster's address pools that contain the network's subnets, including
// subnets that it may get later. The result is empty if the user chose the subnets, because such a network
// never gets more subnets.
//
// The subnets of an encrypted network are kept close together. Nodes drop unencrypted traffic to the
// network's whole growth range, because the range may contain subnets that they have not learned about yet.
// The range must therefore not cover a large part of a company's IP addresses.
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
			return []netip.Prefix{netip.PrefixFrom(first.Addr(), max(p.Bits(), first.Bits()-encryptedGrowthBits)).Masked()}
		}
	}
	return nil
}

// encryptedGrowthBits limits an encrypted network to 256 subnets: the prefix of the network's growth range is 8 bits
// shorter than the prefix of each subnet.
const encryptedGrowthBits = 8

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
	on, err := parse.BasicBool(value)
	return given && (on || err != nil)
}

// ContainerAttachment connects a standalone container to an attachable network. The container's node requests
// the attachment when the container is connected, and releases it when the container is disconnected.
type ContainerAttachment struct {
	Meta
	NodeID    string
	NetworkID string
	Wanted    netip.Addr   `json:",omitzero"` // the address that the user asked for
	Addr      netip.Prefix `json:",omitzero"` // Addr is zero until an IP address has been allocated.
	// Dual is true if the container also has the network's IPv6 address that corresponds to Addr.
	Dual bool   `json:",omitempty"`
	Err  string `json:",omitempty"` // Err is the reason why no IP address can be allocated.
	// Names are the container's names on the network, its own name first.
	Names []string `json:",omitempty"`
}

// Kind implements Object.
func (*ContainerAttachment) Kind() Kind { return KindContainerAttachment }

// Kind implements Object.
func (*Network) Kind() Kind { return KindNetwork }

// Subnet is an address range of a network.
type Subnet struct {
	Prefix netip.Prefix
	// Range is the part of the subnet from which IP addresses are allocated. It is zero if the whole subnet is used.
	Range netip.Prefix `json:",omitzero"`
	// Gateway is reserved for tools that expect a gateway address. Actual traffic uses the link-local gateway.
	Gateway netip.Addr
	// Aux are addresses that the user reserves for other purposes, by name.
	Aux map[string]netip.Addr `json:",omitempty"`
}

// Attachment is a task's connection to a network.
type Attachment struct {
	NetworkID string
	Addr      netip.Prefix // address with the subnet's prefix length, e.g. 10.0.0.7/24
	Aliases   []string     `json:",omitempty"`
	// Dual is true if the task also has the network's IPv6 address that corresponds to Addr.
	Dual bool `json:",omitempty"`
}

// Endpoint tells a node how a service is reached. It contains everything that the routing mesh, virtual IPs
// and DNS need. Backends lists only the tasks that may get new connections, that is, tasks whose actual and
// desired states are both RUNNING.
type Endpoint struct {
	ServiceID   string
	ServiceName string
	// Stack is the service's stack; "" for none.
	Stack string `json:",omitempty"`
	VIPs  []VIP
	Ports []Port // Ports lists only ingress ports. Ports that are published in host mode are listed with the tasks.
	// BoundPorts is the wire format for ingress ports that are open only on some of a node's IP addresses.
	// A node moves them to Ports when it fills in those addresses; see PutHostIPs.
	BoundPorts []Port `json:",omitempty"`
	// HostIP is the value of the service's HostIPLabel, which lists the node IP addresses to which published
	// ports are bound.
	HostIP string `json:",omitempty"`
	// If ProxyProtocol is true, the addresses of TCP clients are sent to the service's tasks with PROXY
	// protocol v2; see Settings.
	ProxyProtocol bool `json:",omitempty"`
	// Wake describes how a service that is scaled to zero gets a task when a client connects. If it is nil,
	// clients of a service without tasks are refused.
	Wake *Wake `json:",omitempty"`
	// Recovery says whether a service that has reverse proxy routes or published ports, but no serving task,
	// will have a serving task soon.
	Recovery Recovery `json:",omitempty"`
	// Canary is set if this service is a canary. It selects which clients of the original service are routed
	// to this service.
	Canary *Canary `json:",omitempty"`
	// WebPorts lists which of the ports 80 and 443 the service publishes itself; see Service.WebPorts. All
	// nodes then leave HTTP traffic on these ports to the service.
	WebPorts []uint16 `json:",omitempty"`
	// HTTP holds the labels that configure the built-in reverse proxy; see HTTPLabels.
	HTTP map[string]string `json:",omitempty"`
	// Revision is the number of the revision that the service's tasks should run. It is set only together with HTTP.
	Revision uint64 `json:",omitempty"`
	// Maintenance is set while the built-in reverse proxy answers in place of the tasks.
	Maintenance *HTTPMaintenance `json:",omitempty"`
	Pages       *HTTPPages       `json:",omitempty"`
	// FormerHTTPPort is RouteChange.FormerPort of the service.
	FormerHTTPPort *uint16 `json:",omitempty"`
	// FormerPorts is PortChange.Former of the service.
	FormerPorts []Port `json:",omitempty"`
	// Prefer is the node label that is used to route clients to nearby tasks, or "" if there is none. See
	// PreferLabel.
	Prefer string `json:",omitempty"`
	Scope  *Scope `json:",omitempty"` // Scope is the service's access control scope.
	// Names lists the service's DNS names on each of its networks, whether or not the service has tasks.
	Names    []ServiceNames `json:",omitempty"`
	Backends []Backend      // ordered by task ID
	// Starting lists the tasks that are not ready yet, by slot. Only services with ComposeLabel have it.
	Starting []StartingTask `json:",omitempty"`
	// PreviewOf is the original stack, if the service belongs to a preview environment.
	PreviewOf string `json:",omitempty"`
	// ScrapePorts lists the TCP ports that other stacks may use on the ingress network; see IngressScrapePorts.
	ScrapePorts []uint16 `json:",omitempty"`
}

// Recovery says whether a service without a serving task will have one soon. In the meantime, the built-in
// reverse proxy holds the service's requests, and published TCP ports hold new connections.
type Recovery string

// The values of Recovery.
const (
	// RecoveryNone is for a service that has a serving task, is not meant to have one, or is in a long
	// restart backoff.
	RecoveryNone Recovery = ""
	// RecoveryPossible is for a service whose tasks have exited or are not assigned to a node. If the
	// orchestrator can replace the tasks, it does so almost immediately.
	RecoveryPossible Recovery = "possible"
	// RecoveryNodeSilent is for a service whose tasks may still run on nodes that are unreachable or DOWN.
	RecoveryNodeSilent Recovery = "node-silent"
	// RecoveryStarting is for a service with a task that is being prepared or started.
	RecoveryStarting Recovery = "starting"
)

// ServiceNames holds a service's DNS aliases on one network, in addition to the service's own name.
type ServiceNames struct {
	NetworkID string
	Aliases   []string `json:",omitempty"`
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
	Published uint16 // Published is the port on every node, or only on the task's node in host mode.
	// HostIPs lists the only IP addresses of the node on which the port is open. If it is empty, the port is
	// open on all addresses.
	HostIPs []netip.Addr `json:",omitempty"`
}

// Backend is a task that serves an Endpoint.
type Backend struct {
	TaskID string
	NodeID string
	Slot   int
	// Revision is the number of the task's revision. If a slot has two tasks, the later revision gets the new connections.
	Revision uint64 `json:",omitempty"`
	Networks []Attachment
	// Hosts lists the DNS names of the task's container besides the task's name: the container's hostname and
	// its short ID.
	Hosts []string `json:",omitempty"`
	// Ports lists the ports that the task publishes only on its own node, as reported by that node.
	Ports []Port `json:",omitempty"`
	// BoundPorts is the wire format for the task's host-mode ports that are open only on some of the node's
	// IP addresses, together with those addresses; see Endpoint. The addresses come from the task's own
	// revision, and may differ from the service's addresses during an update.
	BoundPorts []Port `json:",omitempty"`
	// Exposed is the only TCP port that the task's image exposes; see Task.
	Exposed uint16 `json:",omitempty"`
	// Listening is the result of the node's probe of the task's ports. It is set only if a port is closed, or with NoPorts.
	Listening *Listening `json:",omitempty"`
	// IPv4Only lists the target ports of published ports on which the task listens with IPv4 only, although
	// it has an IPv6 address. It is copied from the task's Listening field.
	IPv4Only []SocketPort `json:",omitempty"`
	// FormerPorts lists the published ports that reach the task on their former targets.
	FormerPorts []Port `json:",omitempty"`
	// Zone is the value that the task's node has for the node label named in Endpoint.Prefer.
	Zone string `json:",omitempty"`
	Stay bool   `json:",omitempty"` // Stay is true if the task is not rescheduled while its node is unreachable; see Stays.
}

// Peer describes another node, with the information that this node needs about it.
type Peer struct {
	NodeID   string
	Hostname string
	Addr     string     // Addr is the host:port of the peer's single TLS port.
	Manager  bool       // Manager is true if the peer is a manager and may therefore become the leader.
	DataPath netip.Addr // DataPath is the IP address at which tunnels to the peer end.
	Second   Second     `json:",omitzero"`
	// WireGuard holds the peer's public keys for encrypted networks.
	WireGuard WireGuard `json:",omitzero"`
	Down      bool      `json:",omitempty"` // Down is true if the managers consider the peer DOWN, and it has no Node.LiveTasks.
	// Networkless is true if the peer has none of the cluster's networks.
	Networkless bool `json:",omitempty"`
	// SharesAddress is the peer's Conflicts.SharesAddress.
	SharesAddress bool         `json:",omitempty"`
	Underlay      NodeUnderlay `json:",omitzero"`
	// Relay is true if the peer is labeled as a relay that forwards packets for other nodes (RelayLabel).
	// Metered is true if the peer is labeled as a node whose network traffic costs money (MeteredLabel).
	Relay   bool `json:",omitempty"`
	Metered bool `json:",omitempty"`
}

// WireGuard is what other nodes need to exchange encrypted traffic with a node. Private
// keys never leave their node.
type WireGuard struct {
	// Key is the public key that the node uses, in the format of WireGuard's tools; ""
	// if it has none.
	Key string `json:",omitempty"`
	// Next is the key that the node will use once the other nodes have received it. Last is the key that the
	// node used before the current key.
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
	return "the node's daemon runs a version without encrypted networks, or has not finished starting"
}

// SetWireGuard sets a node's WireGuard keys, and records when the node started using its current key.
func (n *Node) SetWireGuard(w WireGuard, now time.Time) {
	switch {
	case w.Key == "":
		n.WireGuardSince = time.Time{}
	case w.Key != n.WireGuard.Key:
		n.WireGuardSince = now.UTC()
	}
	n.WireGuard = w
}

// Remote is a task on another node that this node needs routes to. A Remote exists as long as the task may
// send or receive traffic, even while the task is only finishing open connections and is no longer a backend.
// Standalone containers are listed under the IDs of their attachments. That includes the standalone
// containers on this node, because the node must know which attachments it holds.
type Remote struct {
	TaskID   string
	NodeID   string
	Networks []Attachment
	// Names holds the DNS names of a standalone container. A task's names are in its service's Endpoint.
	Names []string `json:",omitempty"`
	// Service identifies the task's service. It is set on the ingress network, and on networks where some tasks
	// restrict which clients may connect.
	Service *Identity `json:",omitempty"`
}

// PortOwner is the process or container that holds a port on a node.
type PortOwner struct {
	Protocol string
	Port     uint16
	Owner    string // such as "nginx (pid 123)" or "container db"; "" if unknown
}

// HeldPorts lists the ports on a node that are in use by something other than the routing mesh.
type HeldPorts struct {
	Ports map[string][]uint16 `json:",omitempty"` // Ports lists the port numbers that are in use, keyed by protocol.
	// Passing is a range of UDP ports that are not listed in Ports, because clients use them only briefly
	// (ephemeral ports).
	Passing PortRange `json:",omitzero"`
	// Incomplete is true if other ports that are in use are also missing from Ports.
	Incomplete bool `json:",omitempty"`
}

// MayHave reports whether a port may be in use. A nil HeldPorts has no information, so any port may be in use.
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
		return nil, errors.New("the list is empty: specify IP addresses or subnets, such as 192.0.2.7,10.0.0.0/8")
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
		return p, fmt.Errorf("%q is not an IP address or subnet: use a value such as 192.0.2.7 or 10.0.0.0/8", s)
	}
	if a := p.Addr(); a.Is4In6() && p.Bits() >= 96 {
		p = netip.PrefixFrom(a.Unmap(), p.Bits()-96)
	}
	return p.Masked(), nil
}

// TrustedProxiesLabel is the cluster label that lists the trusted proxies in front of the built-in reverse proxy.
const TrustedProxiesLabel = HTTPLabel + ".trusted-proxies"

// TrustedProxies returns the proxies that are trusted to report the client address of an HTTP request, or nil
// if there are none.
func (c *Cluster) TrustedProxies() []netip.Prefix {
	subnets, err := ParseSubnets(c.Spec.Labels[TrustedProxiesLabel])
	if err != nil {
		return nil // The label is unset. An invalid value cannot occur, because the label was validated when it was set.
	}
	return subnets
}
