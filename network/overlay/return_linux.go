package overlay

import (
	"errors"
	"fmt"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/network/netkit"
)

// These are the priorities of shoal's routing rules. They come after the local table and before all other
// rules, because a reply that takes another route is lost.
const (
	prefPast  = 8301 // packets without a shoal mark skip the remaining shoal rules
	prefPeers = 8302
	prefEnd   = 8303
)

// These are the priorities of the groups that the routing rules are split into when there are many peers. The
// groups come after the kernel's last table, where no other program has rules. They cannot go between
// prefPast and prefEnd, because unmarked packets skip everything in that range.
const (
	prefGroups  = 40000
	prefNoGroup = 49999
)

// actionNop is FR_ACT_NOP.
const actionNop = 3

// rule is a policy routing rule in a comparable form.
type rule struct {
	pref        int
	iif         string
	mask, mark  uint32 // a zero mask matches any mark
	table, jump int
}

// returnRules returns the routing rules that send packets with a peer's mark to that peer. The kernel
// evaluates rules one by one, so an initial rule lets all unmarked packets skip them.
func returnRules(s State) map[rule]bool {
	rules := map[rule]bool{}
	peers := s.Tunnel.Peers
	if len(peers) == 0 {
		return rules
	}
	// Packets that arrive from a tunnel skip the rules. They are marked only for the kernel's reverse path check.
	rules[rule{pref: prefPast, iif: netkit.Tunnel, jump: prefEnd}] = true
	if s.Tunnel.Second.IsValid() {
		rules[rule{pref: prefPast, iif: netkit.SecondTunnel, jump: prefEnd}] = true
	}
	if s.encrypts() {
		rules[rule{pref: prefPast, iif: netkit.EncryptedTunnel, jump: prefEnd}] = true
	}
	rules[rule{pref: prefPast, mask: netkit.MarkMask, jump: prefEnd}] = true
	rules[rule{pref: prefEnd}] = true
	if len(peers) > maxListed {
		// These rules handle packets that no routing table has a route for, and packets with the mark of a
		// node that has left.
		rules[rule{pref: prefGroups, mask: netkit.MarkMask, jump: prefNoGroup}] = true
		rules[rule{pref: prefNoGroup, table: unix.RT_TABLE_MAIN}] = true
	}
	split(rules, prefPeers, 0, 0, peers)
	return rules
}

const (
	// maxListed is the maximum number of per-peer routing rules that the kernel evaluates one by one before
	// they are split into groups.
	maxListed = 32
	// groupBits is the number of bits of a peer's mark that select a group of routing rules.
	groupBits = 4
	// maxDepth limits the nesting of rule groups, so that only the evenly distributed low bits of the marks
	// are used; see netkit.Mark.
	maxDepth = 3
)

// split adds the routing rules for a group of peers at the priority pref. If the group has too many peers, it
// instead adds one rule for each value of the next bits of their marks, and each of these rules jumps to a
// smaller group. With 5,000 peers, a packet is then compared with 29 rules instead of 2,500. Groups are
// numbered like the nodes of a heap, because rules can only jump forward.
func split(rules map[rule]bool, pref, group, depth int, peers []Peer) {
	if len(peers) <= maxListed || depth == maxDepth {
		for _, p := range peers {
			rules[rule{pref: pref, mask: netkit.MarkMask, mark: p.Mark, table: int(p.Mark)}] = true
		}
		return
	}
	shift := depth * groupBits
	var parts [1 << groupBits][]Peer
	for _, p := range peers {
		i := p.Mark >> shift % uint32(len(parts))
		parts[i] = append(parts[i], p)
	}
	for i, part := range parts {
		if len(part) == 0 {
			continue
		}
		next := group<<groupBits + i + 1
		rules[rule{pref: pref, mask: uint32(len(parts)-1) << shift, mark: uint32(i) << shift, jump: prefGroups + next}] = true
		split(rules, prefGroups+next, next, depth+1, part)
	}
}

// setRules makes shoal's routing rules in the kernel match want.
func setRules(f netkit.Family, want map[rule]bool) error {
	have, err := netkit.Dump(func() ([]netlink.Rule, error) { return netlink.RuleList(int(f)) })
	if err != nil {
		return fmt.Errorf("list routing rules: %w", err)
	}
	missing, surplus := diffRules(have, want)
	for _, r := range missing {
		if err := netlink.RuleAdd(r.kernel(f)); err != nil && !errors.Is(err, unix.EEXIST) {
			return fmt.Errorf("add routing rule %d: %w", r.pref, err)
		}
	}
	for _, h := range surplus {
		h.Family = int(f)
		if err := netlink.RuleDel(&h); err != nil && !errors.Is(err, unix.ENOENT) {
			return fmt.Errorf("remove routing rule %s: %w", h, err)
		}
	}
	return nil
}

// diffRules returns the routing rules to add and the shoal rules to remove. The order ensures that a group is
// added before the rules that jump to it and removed after them, so replies always have a route. have must be
// in the kernel's order.
func diffRules(have []netlink.Rule, want map[rule]bool) (missing []rule, surplus []netlink.Rule) {
	seen := map[rule]bool{}
	for _, h := range have {
		if h.Protocol != uint8(netkit.RouteProtocol) {
			continue
		}
		if r, ok := observedRule(h); ok && want[r] && !seen[r] {
			seen[r] = true
		} else {
			surplus = append(surplus, h)
		}
	}
	for r := range want {
		if !seen[r] {
			missing = append(missing, r)
		}
	}
	slices.SortFunc(missing, func(a, b rule) int { return b.pref - a.pref })
	return missing, surplus
}

func (r rule) kernel(f netkit.Family) *netlink.Rule {
	k := netlink.NewRule()
	k.Family, k.Protocol, k.Priority, k.IifName = int(f), uint8(netkit.RouteProtocol), r.pref, r.iif
	if r.mask != 0 {
		k.Mark, k.Mask = r.mark, &r.mask
	}
	switch {
	case r.table != 0:
		k.Table = r.table
	case r.jump != 0:
		k.Goto = r.jump
	default:
		k.Type = actionNop
	}
	return k
}

// observedRule converts a routing rule that was read from the kernel. It returns false if the rule uses
// options that shoal's rules never use.
func observedRule(h netlink.Rule) (rule, bool) {
	r := rule{pref: h.Priority, iif: h.IifName, mark: h.Mark, table: h.Table, jump: max(h.Goto, 0)}
	if h.Mask != nil {
		r.mask = *h.Mask
	}
	return r, h.Src == nil && h.Dst == nil && h.OifName == "" && !h.Invert && h.Tos == 0
}
