package netkit

import (
	"errors"
	"fmt"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
)

// CheckIPv6 returns an error that explains why containers on this host cannot have IPv6 addresses on cluster
// networks, or nil if they can. It tests the required kernel features in a temporary network namespace.
func CheckIPv6() error {
	switch {
	case !HasIPv6():
		return errors.New("the kernel has no IPv6 support (was it booted with ipv6.disable=1?)")
	case IPv6Disabled():
		return errors.New("IPv6 is turned off on this host (net.ipv6.conf.all.disable_ipv6=1)")
	}
	err := InNewNetNS(func() error {
		c, err := nftables.New()
		if err != nil {
			return err
		}
		table := c.AddTable(IPv6.table("try"))
		for name, at := range map[string]struct {
			in    nftables.Chain
			exprs []expr.Any
		}{
			"in":  {prerouting, Join(DestLocal(), SourceNAT(Gateway6)[:1], []expr.Any{IPv6.NAT(expr.NATTypeDestNAT)})},
			"out": {postrouting, []expr.Any{&expr.Masq{}}},
		} {
			chain := at.in
			chain.Name, chain.Table = name, table
			c.AddRule(&nftables.Rule{Table: table, Chain: c.AddChain(&chain), Exprs: at.exprs})
		}
		return c.Flush()
	})
	if err != nil {
		return fmt.Errorf("the kernel does not support IPv6 NAT (nft_nat, nft_masq, nft_fib_ipv6): %w", err)
	}
	return nil
}
