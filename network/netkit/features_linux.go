package netkit

import (
	"fmt"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/vishvananda/netlink"
	"go.uber.org/zap"
	"golang.org/x/sys/unix"
)

// feature is a kernel feature that cluster networking requires.
type feature struct {
	module string // the kernel module that provides the feature, unless it is built in
	since  string // the first Linux version with the feature
	try    func() error
}

// features lists the required features that a kernel may lack because of its version or configuration. Linux
// 4.18 is the first version that has all of them; docs/reference/installing.md lists the versions that are tested. Newer
// features have a fallback and are not listed: per-rule conntrack timeouts (4.19, ForgetResets), listing
// conntrack entries by address (5.8, FlowFilter), and, both in package wireguard, WireGuard (5.6) and large
// packets on a tun device (6.17). Ranges in concatenated set keys (5.6) are not used.
var features = []feature{
	{"veth", "2.6.24", tryVeth},
	{"vxlan", "3.12", tryVxlan},
	// Before Linux 4.18, iptables and nftables could not both do NAT at the same time.
	{"nf_tables", "4.18", tryRule(prerouting, Return())},
	{"nf_conntrack", "3.14", tryRule(prerouting, New())},
	{"nft_nat", "3.13", tryRule(prerouting, []expr.Any{
		&expr.Immediate{Register: Reg0, Data: Localhost.AsSlice()},
		IPv4.NAT(expr.NATTypeDestNAT),
	})},
	{"nft_masq", "3.18", tryRule(postrouting, []expr.Any{&expr.Masq{}})},
	{"nft_numgen", "4.9", tryRule(prerouting, []expr.Any{&expr.Numgen{Register: Reg0, Modulus: 2, Type: unix.NFT_NG_RANDOM}})},
	{"nft_fib_ipv4", "4.10", tryRule(prerouting, DestLocal())},
	{"nft_reject_ipv4", "3.14", tryRule(forward, []expr.Any{&expr.Reject{Type: unix.NFT_REJECT_ICMP_UNREACH, Code: icmpPortUnreach}})},
	{"nft_ct", "4.10", tryRule(raw, []expr.Any{&expr.Notrack{}})},
	{"nft_rt", "4.14", tryRule(forward, []expr.Any{&expr.Rt{Register: Reg0, Key: expr.RtTCPMSS}})},
	{"nft_exthdr", "4.14", tryRule(forward, []expr.Any{
		&expr.Rt{Register: Reg0, Key: expr.RtTCPMSS},
		&expr.Exthdr{SourceRegister: Reg0, Type: 2, Offset: 2, Len: 2, Op: expr.ExthdrOpTcpopt},
	})},
}

// MissingFeatures tests the kernel features that cluster networking requires, in a temporary network
// namespace. It returns an error message for each missing feature, keyed by kernel module.
func MissingFeatures() (map[string]string, error) {
	missing := map[string]string{}
	err := InNewNetNS(func() error {
		for _, f := range features {
			if err := f.try(); err != nil {
				missing[f.module] = fmt.Sprintf("%v (available since Linux %s)", err, f.since)
			}
		}
		return nil
	})
	return missing, err
}

// InNewNetNS calls try in a new network namespace, which is removed afterwards.
func InNewNetNS(try func() error) error {
	return OnOwnThread(func() error {
		if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
			return fmt.Errorf("create a network namespace for testing kernel features: %w", err)
		}
		return try()
	})
}

func tryVeth() error {
	attrs := netlink.NewLinkAttrs()
	attrs.Name = "try0"
	return netlink.LinkAdd(&netlink.Veth{LinkAttrs: attrs, PeerName: "try1"})
}

func tryVxlan() error {
	attrs := netlink.NewLinkAttrs()
	attrs.Name = "try2"
	return netlink.LinkAdd(&netlink.Vxlan{LinkAttrs: attrs, VxlanId: 1, Port: 4789})
}

// These are the nftables chains that rules are tested in. Several are needed because some expressions are
// valid only at certain netfilter hooks.
var (
	raw         = nftables.Chain{Type: nftables.ChainTypeFilter, Hooknum: nftables.ChainHookPrerouting, Priority: nftables.ChainPriorityRaw}
	prerouting  = nftables.Chain{Type: nftables.ChainTypeNAT, Hooknum: nftables.ChainHookPrerouting, Priority: nftables.ChainPriorityNATDest}
	forward     = nftables.Chain{Type: nftables.ChainTypeFilter, Hooknum: nftables.ChainHookForward, Priority: nftables.ChainPriorityFilter}
	postrouting = nftables.Chain{Type: nftables.ChainTypeNAT, Hooknum: nftables.ChainHookPostrouting, Priority: nftables.ChainPriorityNATSource}
)

// tryRule returns a function that tests kernel support for an nftables rule by creating a table with one
// chain that contains the rule.
func tryRule(in nftables.Chain, exprs []expr.Any, timeouts ...Timeouts) func() error {
	return func() error {
		c, err := nftables.New()
		if err != nil {
			return err
		}
		table := IPv4.table("try")
		c.DelTable(c.AddTable(table))
		c.AddTable(table)
		for _, t := range timeouts {
			t.queue(c, table)
		}
		chain := in
		chain.Name, chain.Table = "try", table
		c.AddRule(&nftables.Rule{Table: table, Chain: c.AddChain(&chain), Exprs: exprs})
		return c.Flush()
	}
}

// TryRulesets loads nftables tables in a temporary network namespace and returns the first error. A kernel
// may support every feature and still reject the way in which the rules combine them.
func TryRulesets(f Family, all []*Ruleset) error {
	return InNewNetNS(func() error {
		for _, r := range all {
			table := NewTable(f, r.Table, zap.NewNop())
			err := table.Set(r)
			table.close() // Open sockets would keep the namespace alive.
			if err != nil {
				return err
			}
		}
		return nil
	})
}
