package hostfirewall

import (
	"cmp"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// Packet describes the first packet of an incoming connection.
type Packet struct {
	In       string
	Out      string // the outgoing interface; "" if the packet is addressed to the host itself
	Protocol string
	// Source is the client's IP address. The zero value stands for a client whose address no rule mentions.
	Source netip.Addr
	// Original is the destination that the client used, and Dest is the destination after NAT.
	Original, Dest netip.AddrPort
}

// Result describes what the firewall rules may do with a packet. Both fields are set if the outcome depends
// on something that cannot be evaluated here, such as a rate limit.
type Result struct {
	MayPass   bool
	BlockedBy string // a rule or policy that may block the packet, in iptables-save format; "" if nothing blocks it
}

// Open reports whether the firewall definitely lets the packet through.
func (r Result) Open() bool { return r.BlockedBy == "" }

// Closed reports whether the firewall definitely blocks the packet.
func (r Result) Closed() bool { return !r.MayPass }

// Evaluate traces a packet through the iptables chains that can block it.
func (r Rules) Evaluate(p Packet) Result {
	hook := "FORWARD"
	if p.Out == "" {
		hook = "INPUT"
	}
	arriving := p
	arriving.Out, arriving.Dest = "", p.Original
	steps := []struct {
		chainID
		Packet
	}{
		{chainID{"raw", "PREROUTING"}, arriving},
		{chainID{"mangle", "PREROUTING"}, arriving},
		{chainID{"mangle", hook}, p},
		{chainID{"filter", hook}, p},
	}
	total := Result{MayPass: true}
	for _, step := range steps {
		c := r.chains[step.chainID]
		if c == nil {
			continue
		}
		w := walker{rules: r, packet: step.Packet, table: step.table, returns: map[string]bool{}}
		if w.walk(step.name) {
			w.end(c.policy, "-P "+step.name+" "+c.policy)
		}
		if !w.result.MayPass {
			return w.result
		}
		total.BlockedBy = cmp.Or(total.BlockedBy, w.result.BlockedBy)
	}
	return total
}

// walker traces one packet through one iptables table, along every branch that the packet may take.
type walker struct {
	rules  Rules
	packet Packet
	table  string
	result Result
	// caches, by iptables chain name, whether the packet may return from the chain, so that each chain is
	// evaluated only once
	returns map[string]bool
}

// walk records the verdicts that a chain may give for the packet, and reports whether the packet may return
// from the chain without a verdict.
func (w *walker) walk(name string) (mayReturn bool) {
	if known, ok := w.returns[name]; ok {
		return known
	}
	// Guard against loops between chains. The kernel rejects loops, but this function must terminate on any input.
	w.returns[name] = false
	defer func() { w.returns[name] = mayReturn }()
	for _, r := range w.rules.chains[chainID{w.table, name}].rules {
		applies := r.applies(w.packet)
		if applies == no {
			continue
		}
		continues := false
		switch {
		case r.target == "ACCEPT" || r.blocks():
			w.end(r.target, r.text)
		case r.target == "RETURN":
			mayReturn = true
		case w.rules.chains[chainID{w.table, r.target}] == nil: // The target is not a chain and gives no verdict, such as LOG.
			continues = true
		case r.isGoto:
			mayReturn = w.walk(r.target) || mayReturn
		default:
			continues = w.walk(r.target)
		}
		if applies == yes && !continues {
			return mayReturn
		}
	}
	return true
}

func (w *walker) end(target, text string) {
	if target == "ACCEPT" {
		w.result.MayPass = true
	} else {
		w.result.BlockedBy = text // Keep the last blocking rule, because it is the most general.
	}
}

// answer says whether a firewall rule matches a packet: no, maybe or yes. The answer for a rule is the
// minimum of the answers for its options.
type answer int

const (
	no answer = iota
	maybe
	yes
)

func answerOf(b bool) answer {
	if b {
		return yes
	}
	return no
}

func (r rule) applies(p Packet) answer {
	all := yes
	for _, m := range r.matches {
		a := m.applies(p)
		if m.negated {
			a = yes - a
		}
		all = min(all, a)
	}
	return all
}

func (m match) applies(p Packet) answer {
	if len(m.values) == 0 {
		return maybe
	}
	value := m.values[0]
	switch m.option {
	case "-m", "--comment":
		return yes
	case "-i":
		return answerOf(isInterface(value, p.In))
	case "-o":
		return answerOf(isInterface(value, p.Out))
	case "-p":
		return answerOf(value == p.Protocol)
	case "-s", "--ctorigsrc":
		return within(value, p.Source)
	case "-d":
		return within(value, p.Dest.Addr())
	case "--ctorigdst":
		return within(value, p.Original.Addr())
	case "--dport", "--dports":
		return answerOf(hasPort(value, p.Dest.Port()))
	case "--ctorigdstport":
		return answerOf(hasPort(value, p.Original.Port()))
	case "--ctdir":
		return answerOf(value == "ORIGINAL")
	case "--ctstate", "--state":
		return answerOf(hasWord(value, "NEW") || hasWord(value, "DNAT") && p.Dest != p.Original)
	case "--dst-type":
		return answerOf(hasWord(value, "LOCAL") && p.Out == "" || hasWord(value, "UNICAST") && p.Out != "")
	case "--tcp-flags":
		return answerOf(m.values[len(m.values)-1] == "SYN" || m.values[len(m.values)-1] == "NONE" && !hasWord(value, "SYN"))
	case "--rt-type":
		return no
	case "--src-range", "--match-set":
		if !p.Source.IsValid() && (m.option == "--src-range" || m.values[len(m.values)-1] == "src") {
			return no
		}
	}
	return maybe
}

func hasWord(list, word string) bool { return slices.Contains(strings.Split(list, ","), word) }

func isInterface(pattern, name string) bool {
	if prefix, ok := strings.CutSuffix(pattern, "+"); ok {
		return strings.HasPrefix(name, prefix)
	}
	return pattern == name
}

func within(subnet string, a netip.Addr) answer {
	if one, err := netip.ParseAddr(subnet); err == nil {
		return answerOf(one == a)
	}
	prefix, err := netip.ParsePrefix(subnet)
	if err != nil {
		return maybe
	}
	return answerOf(prefix.Bits() == 0 || prefix.Contains(a))
}

// hasPort reports whether a list such as 80,8000:8100 contains a port.
func hasPort(list string, port uint16) bool {
	for part := range strings.SplitSeq(list, ",") {
		from, to, _ := strings.Cut(part, ":")
		first, _ := strconv.Atoi(from) // iptables-save always writes ports as numbers.
		last, _ := strconv.Atoi(cmp.Or(to, from))
		if first <= int(port) && int(port) <= last {
			return true
		}
	}
	return false
}
