package doctor

import (
	"fmt"
	"strings"
)

// Firewall lists the cases in which the operator's firewall rules block less traffic than they appear to.
type Firewall struct {
	OpenOnIPv6 []Bypass // published ports that are blocked on IPv4 but open on IPv6
	// published ports that are blocked in the DOCKER-USER chain but are served by a host process, which
	// bypasses that chain
	Userspace []Bypass
	// Unreachable is a rule in the DOCKER-USER chain that would block packets, but has no effect because it
	// comes after the chain's RETURN rule.
	Unreachable string
}

// Bypass is an iptables rule together with the published ports that clients can reach despite that rule.
type Bypass struct {
	Rule  string
	Iface string   // the network interface on which the clients' packets arrive
	Ports []string // such as 8080/tcp
}

func (f *findings) firewall(w Firewall) {
	for _, b := range w.OpenOnIPv6 {
		f.warn(CheckFirewall, b.subject(), `the port is closed on IPv4 by the rule "`+b.Rule+`", but is open on IPv6`,
			b.fix("ip6tables")+`; a rule in DOCKER-USER does not stop IPv6 clients of apps that listen on IPv4 only`)
	}
	for _, b := range w.Userspace {
		f.warn(
			CheckFirewall,
			b.subject(),
			`the port is open in spite of the rule "`+b.Rule+`": a shoal process serves the port directly, so its packets do not pass through the forwarding rules`,
			b.fix("iptables"),
		)
	}
	if w.Unreachable != "" {
		f.warn(CheckFirewall, "DOCKER-USER", `the rule "`+w.Unreachable+`" has no effect, because it comes after "-j RETURN"`,
			`delete the rule, and insert it again with "iptables -I" instead of "-A"`)
	}
}

// maxPorts limits how many ports one finding lists.
const maxPorts = 5

func (b Bypass) subject() string {
	if more := len(b.Ports) - maxPorts; more > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(b.Ports[:maxPorts], ", "), more)
	}
	return strings.Join(b.Ports, ", ")
}

// fix returns advice with a rule for the iptables raw table, which applies regardless of whether the kernel
// or a process serves the port.
func (b Bypass) fix(command string) string {
	port, protocol, _ := strings.Cut(b.Ports[0], "/")
	return fmt.Sprintf(`close each port with a rule such as "%s -t raw -I PREROUTING -i %s -p %s --dport %s -j DROP"`, command, b.Iface, protocol, port)
}
