package collect

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/google/nftables"
	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/doctor"
	"github.com/shoal-cluster/shoal/network/hostfirewall"
	"github.com/shoal-cluster/shoal/network/netkit"
)

// hostRules holds the host's firewall rules, which decide whether an external client can reach a published port.
type hostRules struct {
	ipv4, ipv6 hostfirewall.Rules
	// ipv6Unknown is set if ip6tables cannot be read, or an nftables chain may close ports on IPv6.
	ipv6Unknown bool
}

// uplink is a network interface through which external clients may connect.
type uplink struct {
	name       string
	ipv4, ipv6 netip.Addr // zero if the interface has no address of that IP version
}

// servedPort is a port that shoal serves on this node.
type servedPort struct {
	api.Port
	router bool // true if the port belongs to the built-in reverse proxy
	// task and task6 are the IPv4 and IPv6 addresses of the task to which the kernel forwards clients. They
	// are zero if the kernel does not forward the port.
	task, task6 netip.Addr
	out         string // the outgoing interface toward the task
	// listens and listens6 are true if a process listens on the port over IPv4 and IPv6, respectively.
	listens, listens6 bool
}

// firewallFacts evaluates the operator's firewall rules for each published port, and compares the results
// between IPv4 and IPv6 and between kernel forwarding and userspace listeners. It skips ports that other
// programs use, because a separate check reports those.
func firewallFacts(ctx context.Context, s *api.NodeState, held []doctor.HeldPort) doctor.Firewall {
	ports := slices.DeleteFunc(servedPorts(s), func(p servedPort) bool {
		return slices.ContainsFunc(held, func(h doctor.HeldPort) bool { return h.Port == p.name() })
	})
	if len(ports) == 0 || !netkit.Capable(unix.CAP_NET_ADMIN) {
		return doctor.Firewall{}
	}
	var (
		rules hostRules
		err   error
	)
	if rules.ipv4, err = hostfirewall.Read(ctx, netkit.IPv4); err != nil {
		return doctor.Firewall{} // The overlay network code already logs an error if iptables does not work.
	}
	rules.ipv6, err = hostfirewall.Read(ctx, netkit.IPv6)
	rules.ipv6Unknown = err != nil || dropsByDefault(netkit.IPv6)
	markListeners(ports)
	return rules.bypasses(ports, uplinks())
}

// dropsByDefault reports whether an nftables chain drops the packets that none of its rules accepts.
func dropsByDefault(f netkit.Family) bool {
	for _, hook := range []*nftables.ChainHook{nftables.ChainHookPrerouting, nftables.ChainHookInput, nftables.ChainHookForward} {
		chains, err := hostfirewall.Chains(f, hook)
		if err != nil || slices.ContainsFunc(chains, func(c hostfirewall.Chain) bool { return c.Drops }) {
			return true
		}
	}
	return false
}

// bypasses finds the published ports that clients can reach even though an IPv4 firewall rule is meant to block them.
func (r hostRules) bypasses(ports []servedPort, links []uplink) doctor.Firewall {
	out := doctor.Firewall{Unreachable: r.ipv4.Unreachable("DOCKER-USER")}
	for _, link := range links {
		if !link.ipv4.IsValid() {
			continue
		}
		for _, p := range ports {
			if p.router && !p.listens {
				continue
			}
			forwarded := r.ipv4.Evaluate(p.forwarded(link.name, link.ipv4, p.task))
			result := forwarded
			if p.listens {
				result = r.ipv4.Evaluate(p.delivered(link.name, link.ipv4))
			}
			if result.Closed() && r.openOnIPv6(p, link) {
				out.OpenOnIPv6 = addBypass(out.OpenOnIPv6, result.BlockedBy, link.name, p)
			}
			// A DOCKER-USER rule that blocks all traffic is not taken as meant for the built-in reverse
			// proxy, whose ports usually should be open.
			meant := strings.HasPrefix(forwarded.BlockedBy, "-A DOCKER-USER ") && (!p.router || strings.Contains(forwarded.BlockedBy, "port"))
			if p.listens && result.Open() && forwarded.Closed() && meant {
				out.Userspace = addBypass(out.Userspace, forwarded.BlockedBy, link.name, p)
			}
		}
	}
	return out
}

func (r hostRules) openOnIPv6(p servedPort, link uplink) bool {
	switch {
	case r.ipv6Unknown || !link.ipv6.IsValid():
		return false
	case p.listens6:
		return r.ipv6.Evaluate(p.delivered(link.name, link.ipv6)).Open()
	}
	return p.task6.IsValid() && r.ipv6.Evaluate(p.forwarded(link.name, link.ipv6, p.task6)).Open()
}

func (p servedPort) name() string { return fmt.Sprintf("%d/%s", p.Published, p.Protocol) }

func (p servedPort) delivered(in string, host netip.Addr) hostfirewall.Packet {
	to := netip.AddrPortFrom(host, p.Published)
	return hostfirewall.Packet{In: in, Protocol: p.Protocol, Original: to, Dest: to}
}

func (p servedPort) forwarded(in string, host, task netip.Addr) hostfirewall.Packet {
	packet := p.delivered(in, host)
	packet.Out, packet.Dest = p.out, netip.AddrPortFrom(task, p.Target)
	return packet
}

// addBypass adds a port to the list entry for the firewall rule that it bypasses, unless the port is already
// listed for another interface.
func addBypass(all []doctor.Bypass, rule, iface string, p servedPort) []doctor.Bypass {
	name := p.name()
	if slices.ContainsFunc(all, func(b doctor.Bypass) bool { return slices.Contains(b.Ports, name) }) {
		return all
	}
	i := slices.IndexFunc(all, func(b doctor.Bypass) bool { return b.Rule == rule && b.Iface == iface })
	if i < 0 {
		return append(all, doctor.Bypass{Rule: rule, Iface: iface, Ports: []string{name}})
	}
	all[i].Ports = append(all[i].Ports, name)
	return all
}

// servedPorts lists the ports that route to tasks on all IP addresses of this node: routing mesh ports, host
// mode ports, and the ports of the built-in reverse proxy.
func servedPorts(s *api.NodeState) (all []servedPort) {
	routes, ownRouter := s.Console != "", false
	for _, e := range s.Endpoints {
		routes = routes || len(e.HTTP) > 0
		ownRouter = ownRouter || len(e.WebPorts) > 0
		for i, b := range e.Backends {
			if i == 0 {
				all = append(all, portsOfTask(s, b, e.Ports)...)
			}
			if b.NodeID == s.Node.ID {
				all = append(all, portsOfTask(s, b, b.Ports)...)
			}
		}
	}
	if routes && !ownRouter {
		for _, number := range []uint16{80, 443} {
			all = append(all, servedPort{Port: api.Port{Protocol: "tcp", Published: number, Target: number}, router: true, out: netkit.Tunnel})
		}
	}
	slices.SortFunc(all, func(a, b servedPort) int {
		return cmp.Or(cmp.Compare(a.Published, b.Published), cmp.Compare(a.Protocol, b.Protocol))
	})
	return all
}

// portsOfTask describes published ports that are forwarded to a task. It uses the task's IP address on the
// ingress network, or else on its first network.
func portsOfTask(s *api.NodeState, b api.Backend, ports []api.Port) (all []servedPort) {
	to := servedPort{out: netkit.Tunnel}
	if b.NodeID == s.Node.ID {
		to.out = netkit.IfacePrefix
	}
	for _, at := range b.Networks {
		if n := s.Networks[at.NetworkID]; n != nil && (n.Spec.Ingress || !to.task.IsValid()) {
			to.task, to.task6 = at.Addr.Addr(), at.IPv6(n)
		}
	}
	for _, p := range ports {
		if to.task.IsValid() && len(p.HostIPs) == 0 {
			to.Port = p
			all = append(all, to)
		}
	}
	return all
}

// markListeners records, for each IP version, which of the ports a process listens on.
func markListeners(ports []servedPort) {
	for _, protocol := range []string{"tcp", "udp"} {
		ipv4, _ := netkit.WildcardPorts(protocol, netkit.IPv4) // On error, all ports are treated as forwarded by the kernel.
		ipv6, _ := netkit.WildcardPorts(protocol, netkit.IPv6)
		for i, p := range ports {
			if p.Protocol == protocol {
				// The built-in reverse proxy uses one socket for both IPv4 and IPv6.
				ports[i].listens = ipv4[p.Published] || p.router && ipv6[p.Published]
				ports[i].listens6 = ipv6[p.Published]
			}
		}
	}
}

// uplinks returns the host's network interfaces, except for the interfaces created by shoal and Docker Engine.
func uplinks() (all []uplink) {
	ifaces, _ := net.Interfaces() // If the interfaces cannot be listed, there is nothing to report.
	for _, iface := range ifaces {
		internal := func(prefix string) bool { return strings.HasPrefix(iface.Name, prefix) }
		if iface.Flags&net.FlagUp == 0 || slices.ContainsFunc([]string{netkit.IfacePrefix, "shoal", "docker", "br-", "veth", "lo"}, internal) {
			continue
		}
		link := uplink{name: iface.Name}
		addrs, _ := iface.Addrs()
		for _, a := range addrs {
			p, err := netip.ParsePrefix(a.String())
			switch {
			case err != nil || !p.Addr().IsGlobalUnicast():
			case p.Addr().Is4():
				link.ipv4 = cmp.Or(link.ipv4, p.Addr())
			default:
				link.ipv6 = cmp.Or(link.ipv6, p.Addr())
			}
		}
		all = append(all, link)
	}
	return all
}
