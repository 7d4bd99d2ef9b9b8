package overlay

import (
	"slices"
	"strconv"
	"strings"

	"github.com/shoal-cluster/shoal/network/netkit"
)

// This file decides the position of shoal's rules in the iptables FORWARD chain. The DOCKER-USER chain
// belongs to the operator and contains none of shoal's rules. The order is:
//
//	1. accept traffic within the cluster, which does not pass through DOCKER-USER under Docker Swarm either
//	2. the jump to DOCKER-USER
//	3. accept all other traffic on shoal's interfaces, which shoal's nftables table has already filtered
//
// The engine inserts its rules at the top, so the third group stays after the jump when the engine restarts.

// containerIfaces is the iptables pattern that matches the host side of all container interfaces.
const containerIfaces = netkit.IfacePrefix + "+"

// engineJump is the engine's iptables rule that jumps to DOCKER-USER, the chain for the operator's rules.
const engineJump = "-j " + userChain

// ownRule returns one of shoal's iptables rules in the format that iptables -S prints.
func ownRule(match, target string) string {
	return match + ` -m comment --comment "` + comment + `" -j ` + target
}

// interfaceRules returns iptables rules that match all packets that enter or leave through one of the interfaces.
func interfaceRules(ifaces []string, target string) (rules []string) {
	for _, iface := range ifaces {
		rules = append(rules, ownRule("-i "+iface, target), ownRule("-o "+iface, target))
	}
	return rules
}

// clusterRules returns rules that accept packets between containers, and between containers and tunnels.
func clusterRules(ifaces []string) (rules []string) {
	for _, iface := range ifaces {
		rules = append(rules, ownRule("-i "+containerIfaces+" -o "+iface, "ACCEPT"))
		if iface != containerIfaces {
			rules = append(rules, ownRule("-i "+iface+" -o "+containerIfaces, "ACCEPT"))
		}
	}
	return rules
}

// forwardChanges returns the iptables arguments that put shoal's FORWARD rules for the given interfaces in
// their correct positions and remove shoal's other rules. Traffic that is accepted both before and after the
// whole sequence is also accepted after each single command.
func forwardChanges(listing string, ifaces []string) [][]string {
	forward, user := chainIn(listing, forwardChain), chainIn(listing, userChain)
	accepts := interfaceRules(ifaces, "ACCEPT")
	var cluster, jumps []string
	if slices.ContainsFunc(user.rules, isOperatorRule) {
		cluster = clusterRules(ifaces)
		// The engine's jump may be missing because the engine has not started yet or does not manage this IP
		// version. The routing mesh forwards clients anyway, so shoal adds its own jumps.
		if !slices.Contains(forward.rules, engineJump) {
			jumps = interfaceRules(ifaces, userChain)
		}
	}
	for _, rule := range jumps {
		if !slices.Contains(forward.rules, rule) {
			forward.insert(0, rule)
		}
	}
	for _, rule := range accepts {
		if _, end := forward.span(jumps); !slices.Contains(forward.rules[end:], rule) {
			forward.insert(end, rule)
		}
	}
	for _, rule := range slices.Concat(jumps, accepts) {
		forward.keepLast(rule, 1)
	}
	for _, rule := range cluster {
		start, _ := forward.span(jumps)
		if forward.count(rule) != 1 || !slices.Contains(forward.rules[:start], rule) {
			forward.keepLast(rule, 0)
			forward.insert(0, rule)
		}
	}
	forward.removeOursExcept(slices.Concat(cluster, jumps, accepts))
	user.removeOursExcept(nil) // The host may still have rules of shoal in DOCKER-USER.
	return append(forward.changes, user.changes...)
}

func isOwnRule(rule string) bool { return strings.Contains(rule, comment) }

// isOperatorRule reports whether the operator added a rule in DOCKER-USER. That excludes shoal's rules and
// the RETURN rule that Docker Engine added before version 28.
func isOperatorRule(rule string) bool { return !isOwnRule(rule) && rule != "-j RETURN" }

// listedChain is an in-memory copy of an iptables chain, with the commands for the changes that were made to
// the copy since it was listed.
type listedChain struct {
	name    string
	rules   []string
	changes [][]string
}

// chainIn finds a chain in the output of iptables -S.
func chainIn(listing, name string) *listedChain {
	c := &listedChain{name: name}
	for line := range strings.Lines(listing) {
		if rule, ok := strings.CutPrefix(strings.TrimSpace(line), "-A "+name+" "); ok {
			c.rules = append(c.rules, rule)
		}
	}
	return c
}

// span returns the index range of shoal's own jumps to DOCKER-USER or, if there are none, of the engine's
// jump. If no rule jumps to DOCKER-USER, the range is empty and at the top of the chain.
func (c *listedChain) span(jumps []string) (start, end int) {
	if len(jumps) == 0 {
		i := slices.Index(c.rules, engineJump)
		return max(i, 0), i + 1
	}
	start = len(c.rules)
	for i, rule := range c.rules {
		if slices.Contains(jumps, rule) {
			start, end = min(start, i), i+1
		}
	}
	return start, end
}

func (c *listedChain) count(rule string) (n int) {
	for _, have := range c.rules {
		if have == rule {
			n++
		}
	}
	return n
}

func (c *listedChain) insert(index int, rule string) {
	c.rules = slices.Insert(c.rules, index, rule)
	c.changes = append(c.changes, append([]string{"-I", c.name, strconv.Itoa(index + 1)}, words(rule)...))
}

// keepLast deletes all but the last n copies of an iptables rule. It deletes by rule text, which removes the
// first copy. Deleting by position would be unsafe, because another program's rule might be at that position
// by then.
func (c *listedChain) keepLast(rule string, n int) {
	for c.count(rule) > n {
		i := slices.Index(c.rules, rule)
		c.rules = slices.Delete(c.rules, i, i+1)
		c.changes = append(c.changes, append([]string{"-D", c.name}, words(rule)...))
	}
}

func (c *listedChain) removeOursExcept(keep []string) {
	for _, rule := range slices.Clone(c.rules) {
		if isOwnRule(rule) && !slices.Contains(keep, rule) {
			c.keepLast(rule, 0)
		}
	}
}
