package doctor

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Traffic holds the results of test packets that the node sent along the same paths as a task's packets.
type Traffic struct {
	Error string // why no test packets could be sent; if set, all other fields are empty

	Forward Probe // the test connection to another task on this node
	DNSUDP  Probe // the test packet to the DNS server that containers use
	DNSTCP  Probe
	// Remote holds the results of connecting to tasks that serve published ports on other nodes, keyed by node ID.
	Remote map[string]Probe

	// ForwardFilter and InputFilter describe the firewall rules that may be the cause. They are set only if a
	// probe failed.
	ForwardFilter, InputFilter Filter

	Detour      *Detour // a routing rule that diverts packets to tasks
	ReplyDetour *Detour // a routing rule that diverts replies to clients that connected through another node
	Pool        string  // the IP range that the test addresses were taken from
}

// Filter describes the parts of the host's own firewall that may have blocked a packet.
type Filter struct {
	Rule     string   // an iptables rule or policy that blocks the packet
	Dropping []string // nftables chains whose policy is drop
	Others   []string // other nftables chains at the same netfilter hook
}

// Detour is another program's policy routing rule that diverts packets before shoal's routes apply.
type Detour struct {
	Priority int
	Table    int
	Iface    string
	// Replies holds the selector and action for an "ip rule" command that would direct replies to shoal's
	// routing rules. It is "" if shoal's rules already take precedence.
	Replies string
}

// Size compares the largest IP packet that was sent with the largest packet that arrived. Sent is zero if the
// packet size was not tested.
type Size struct{ Sent, Arrived int }

// networkProblems reports nodes that cannot set up their networks.
func (f *findings) networkProblems(self string, m *Member) {
	const effect = "the node gets no new tasks that need a network, because "
	if m.NetworkProblem != "" {
		f.fail(CheckTraffic, self, effect+m.NetworkProblem, "fix the cause; shoal retries every 10 seconds, and running tasks are not stopped")
	}
	for _, name := range slices.Sorted(maps.Keys(m.NetworkProblems)) {
		f.fail(CheckTraffic, name, effect+m.NetworkProblems[name], `run "shoal doctor" on that node`)
	}
}

// traffic evaluates the test packets that were sent along the network paths that tasks use.
func (f *findings) traffic(self string, m *Member) {
	for _, p := range m.Peers {
		if m.Conflict == "" && !p.Conflict {
			f.size(self, p.Name(), p.Outbound)
			f.size(p.Name(), self, p.Inbound)
		}
	}
	t := m.Traffic
	if t == nil {
		return
	}
	if t.Error != "" {
		f.warn(CheckTraffic, self, "the network paths of tasks could not be checked: "+oneLine(t.Error), "run this check again")
		return
	}
	if t.Detour != nil && (t.Forward.Error != "" || t.DNSTCP.Error != "") {
		f.fail(CheckTraffic, "policy routing", "tasks cannot be reached: packets to them "+t.Detour.effect(), t.Detour.fix(t.Pool))
		return
	}
	before := len(*f)
	if d := t.ReplyDetour; d != nil {
		f.fail(CheckTraffic, "policy routing", "clients that connect through other nodes get no replies: the replies "+d.effect(), d.fix(t.Pool))
	}
	if t.Forward.Error != "" {
		cause, todo := t.ForwardFilter.explain("forward", `iifname { "shl*", "shoal0*" } accept`, `oifname { "shl*", "shoal0*" } accept`)
		f.fail(CheckTraffic, "forwarding", "this host does not forward the packets of tasks ("+t.Forward.Error+"): "+cause, todo)
	}
	if lost := t.lostDNS(); lost != "" {
		cause, todo := t.InputFilter.explain("input", `iifname "shl*" meta l4proto { tcp, udp } th dport 53 accept`)
		f.fail(CheckTraffic, "DNS", "containers cannot resolve names: their queries over "+lost+" do not reach 169.254.1.1:53: "+cause, todo)
	}
	reached := f.remoteTasks(self, t, m.Peers)
	if len(*f) == before && t.Forward.Tried {
		f.ok(CheckTraffic, self, "test packets sent like a task's traffic are forwarded"+t.alsoWorks(reached))
	}
}

func (t *Traffic) lostDNS() string {
	var lost []string
	if t.DNSUDP.Error != "" {
		lost = append(lost, "UDP")
	}
	if t.DNSTCP.Error != "" {
		lost = append(lost, "TCP")
	}
	return strings.Join(lost, " and ")
}

func (t *Traffic) alsoWorks(nodes int) (text string) {
	if t.DNSUDP.Tried || t.DNSTCP.Tried {
		text += ", and reach the DNS server"
	}
	switch {
	case nodes == 1:
		text += ", and a task on another node"
	case nodes > 1:
		text += fmt.Sprintf(", and tasks on %d other nodes", nodes)
	}
	return text
}

// remoteTasks reports tasks on other nodes that do not answer although the tunnel to their node is open. It
// returns the number of nodes whose tasks do answer.
func (f *findings) remoteTasks(self string, t *Traffic, peers []Peer) (reached int) {
	for _, p := range peers {
		probe := t.Remote[p.ID]
		switch {
		case !probe.Tried:
		case probe.Error == "":
			reached++
		case t.Forward.Error == "" && p.Outbound.Tun.passed() && p.Inbound.Tun.passed() && !p.Conflict:
			f.fail(CheckTraffic, self+" -> "+p.Name(), "the tunnel's port is open, but the tasks that serve published ports on "+
				"that node cannot be reached: "+probe.Error,
				fmt.Sprintf(`run "shoal doctor" on %s; the firewalls of both hosts must forward packets from and to the interfaces shl* and shoal0*`, p.Name()))
		}
	}
	return reached
}

func (p Probe) passed() bool { return p.Tried && p.Error == "" }

// leastMTU is the smallest packet size that the MTU test tries.
const leastMTU = 1000

// size reports an MTU black hole: small packets arrive, and large ones are lost without an error.
func (f *findings) size(from, to string, d Direction) {
	if !d.Tun.passed() || d.Size.Arrived >= d.Size.Sent {
		return
	}
	text := fmt.Sprintf("MTU black hole: the tunnel's packets of %d bytes are lost", d.Size.Sent)
	mtu := "MTU"
	if d.Size.Arrived >= leastMTU {
		mtu = fmt.Sprint(d.Size.Arrived)
		text += ", while packets of " + mtu + " bytes arrive"
	}
	f.fail(
		CheckTraffic,
		from+" -> "+to,
		text+", so large requests and replies of tasks hang",
		fmt.Sprintf(
			`fix the network path, or lower the MTU on both nodes, either on the interface ("ip link set INTERFACE mtu %s") or on the route to the other node`,
			mtu,
		),
	)
}

func (d *Detour) effect() string {
	text := fmt.Sprintf("follow routing rule %d to table %d", d.Priority, d.Table)
	if d.Iface != "" {
		text += " and leave through interface " + d.Iface
	}
	return text + ", as with a VPN client that routes all traffic"
}

func (d *Detour) fix(pool string) string {
	commands := fmt.Sprintf(`"ip rule add pref %d to %s lookup main suppress_prefixlength 0"`, max(d.Priority-1, 1), pool)
	if d.Replies != "" {
		commands = fmt.Sprintf(`"ip rule add pref %d %s" and %s`, max(d.Priority-2, 1), d.Replies, commands)
	}
	return "give shoal's routes priority by running this now and whenever the VPN starts: " + commands
}

// explain returns the most likely cause of a lost packet, and advice on how to fix it. accept holds the
// nftables rules that would let such packets pass.
func (c Filter) explain(hook string, accept ...string) (cause, todo string) {
	insert := func(chain string) string {
		var commands []string
		for _, rule := range accept {
			commands = append(commands, fmt.Sprintf("nft 'insert rule %s %s'", chain, rule))
		}
		return "run: " + strings.Join(commands, "; ") + "; and add the same rules to the file that defines this chain, such as /etc/nftables.conf"
	}
	switch {
	case c.Rule != "":
		return `iptables has the blocking rule "` + c.Rule + `"`, "change that iptables rule, or add an earlier rule that accepts packets from and " +
			"to the interfaces shl+ and shoal0+"
	case len(c.Dropping) > 0:
		return "the nftables chain " + strings.Join(c.Dropping, " or ") + " has the policy drop", insert(c.Dropping[0])
	case len(c.Others) > 0:
		return "a rule in the nftables chain " + strings.Join(c.Others, " or ") + " may block the packets", insert(c.Others[0])
	}
	return "no firewall rule was found that blocks the packets",
		`look for ` + hook + ` rules in "nft list ruleset" and "iptables-legacy-save", and for other programs' rules in "ip rule"`
}
