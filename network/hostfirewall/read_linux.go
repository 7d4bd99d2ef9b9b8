package hostfirewall

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"

	"github.com/google/nftables"

	"github.com/shoal-cluster/shoal/network/netkit"
)

// Read returns the host's iptables or ip6tables rules. If the iptables-save or ip6tables-save command is not
// installed, it returns no rules.
func Read(ctx context.Context, f netkit.Family) (Rules, error) {
	command := "iptables-save"
	if f == netkit.IPv6 {
		command = "ip6tables-save"
	}
	out, err := exec.CommandContext(ctx, command).Output()
	if err != nil && !errors.Is(err, exec.ErrNotFound) {
		return Rules{}, fmt.Errorf("%s: %w", command, err)
	}
	return Parse(string(out)), nil
}

// Chain is an nftables filter chain that belongs to neither shoal nor iptables.
type Chain struct {
	Name  string // in the format of the nft command: family, table and chain
	Drops bool   // the chain's policy is drop
}

// Chains returns the third-party nftables filter chains that process packets of an IP version at a netfilter hook.
func Chains(f netkit.Family, hook *nftables.ChainHook) ([]Chain, error) {
	conn, err := nftables.New()
	if err != nil {
		return nil, err
	}
	all, err := netkit.Dump(conn.ListChains)
	if err != nil {
		return nil, fmt.Errorf("list nftables chains: %w", err)
	}
	families := map[nftables.TableFamily]string{nftables.TableFamilyINet: "inet", nftables.TableFamily(f): "ip"}
	if f == netkit.IPv6 {
		families[nftables.TableFamilyIPv6] = "ip6"
	}
	var out []Chain
	for _, c := range all {
		family, sees := families[c.Table.Family]
		if !sees || c.Hooknum == nil || *c.Hooknum != *hook || c.Type != nftables.ChainTypeFilter {
			continue
		}
		ofIptables := family != "inet" && (c.Name == "INPUT" || c.Name == "FORWARD" || c.Name == "PREROUTING")
		if !ofIptables && !strings.HasPrefix(c.Table.Name, "shoal") {
			drops := c.Policy != nil && *c.Policy == nftables.ChainPolicyDrop
			out = append(out, Chain{Name: family + " " + c.Table.Name + " " + c.Name, Drops: drops})
		}
	}
	return out, nil
}
