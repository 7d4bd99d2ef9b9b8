package overlay

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"

	"go.uber.org/zap"

	"shoal/network/netkit"
)

// The engine has the FORWARD chain drop unknown traffic. It creates DOCKER-USER for the
// user's exceptions.
const (
	userChain    = "DOCKER-USER"
	forwardChain = "FORWARD"
	inputChain   = "INPUT"
)

// comment explains our rules in listings.
const comment = "shoal: decided in nftables table " + tableName

var (
	iptables  = firewall{"iptables", netkit.IPv4}
	ip6tables = firewall{"ip6tables", netkit.IPv6}
)

// acceptRules returns rules that accept an interface's traffic, as iptables lists them. Our
// own table has already filtered it.
func acceptRules(iface string) []string {
	tail := iface + ` -m comment --comment "` + comment + `" -j ACCEPT`
	return []string{"-i " + tail, "-o " + tail}
}

// nameRules returns rules that accept containers' DNS queries, for hosts whose own firewall
// drops input.
func nameRules(f netkit.Family) []string {
	var rules []string
	for _, proto := range []string{"udp", "tcp"} {
		rules = append(rules, fmt.Sprintf(`-d %s/%d -i %s+ -p %s -m %s --dport %d -m comment --comment "%s" -j ACCEPT`,
			f.Gateway(), f.Gateway().BitLen(), netkit.IfacePrefix, proto, proto, netkit.NamesPort, comment))
	}
	return rules
}

// ours lists all rules that we may have in a chain.
func (f firewall) ours(chain string) []string {
	if chain == inputChain {
		if f.family == netkit.IPv6 {
			return append(nameRules(f.family), insideRules()...)
		}
		return nameRules(f.family)
	}
	return slices.Concat(acceptRules(netkit.IfacePrefix+"+"), acceptRules(netkit.Tunnel), acceptRules(netkit.SecondTunnel), acceptRules(netkit.EncryptedTunnel))
}

// insideRules returns rules that accept the encrypted tunnel's packets, which WireGuard has
// authenticated.
func insideRules() []string {
	return []string{`-i ` + netkit.WireGuard + ` -p udp -m comment --comment "` + comment + `" -j ACCEPT`}
}

// openTries bounds the attempts: the engine or another program may rewrite the rules
// between our listing and our change.
const openTries = 3

// openForward puts our rules first in the engine's chain for users, or in FORWARD if that
// chain does not exist, and in INPUT. It runs the iptables command as the engine does, so
// both use the same tables, legacy or nftables.
func openForward(ctx context.Context, t Tunnel, encrypted, ipv6 bool) error {
	open := acceptRules(netkit.IfacePrefix + "+")
	if len(t.Peers) > 0 {
		open = append(open, acceptRules(netkit.Tunnel)...)
	}
	if t.Second.IsValid() {
		open = append(open, acceptRules(netkit.SecondTunnel)...)
	}
	var open6, input6 []string
	if encrypted {
		open = append(open, acceptRules(netkit.EncryptedTunnel)...)
		input6 = insideRules()
	}
	if ipv6 {
		open6, input6 = open, append(input6, nameRules(netkit.IPv6)...)
	}
	// Try each, even if the other fails.
	return errors.Join(iptables.open(ctx, open, nameRules(netkit.IPv4)), ip6tables.open(ctx, open6, input6))
}

// closeForward undoes openForward.
func closeForward(ctx context.Context) error {
	return errors.Join(iptables.open(ctx, nil, nil), ip6tables.open(ctx, nil, nil), ip6tables.removeUnused(ctx))
}

// removeUnused removes the table that the command made in nftables for our rules, if nothing is in it. For
// IPv4, the engine uses it.
func (f firewall) removeUnused(ctx context.Context) error {
	table := netkit.NewTable(f.family, "filter", zap.NewNop())
	if there, err := table.Exists(); !there {
		return err
	}
	out, err := f.run(ctx, "-S")
	if err != nil || strings.TrimSpace(out) != "-P INPUT ACCEPT\n-P FORWARD ACCEPT\n-P OUTPUT ACCEPT" {
		return nil // others use it
	}
	return table.Clear()
}

// open sets our rules for forwarded packets and for the host's input. Without IPv6 and encrypted
// networks, there are none for IPv6. A host that cannot even list them then has none of ours.
func (f firewall) open(ctx context.Context, forward, input []string) error {
	err := f.set(ctx, func(listing []string) chains {
		chain := forwardChain
		if slices.Contains(listing, "-N "+userChain) {
			chain = userChain
		}
		return chains{chain: forward, inputChain: input}
	})
	if f.family == netkit.IPv6 && len(forward)+len(input) == 0 && errors.Is(err, errNoListing) {
		return nil
	}
	return err
}

var errNoListing = errors.New("cannot list the host's firewall rules")

// chains maps each chain to our rules in it.
type chains map[string][]string

// firewall is a command with which the engine and users set rules.
type firewall struct {
	command string
	family  netkit.Family
}

// set makes each chain have exactly the rules of ours that choose returns for it, once
// each. If they are all in place, this takes a single listing.
func (f firewall) set(ctx context.Context, choose func(listing []string) chains) error {
	if _, err := exec.LookPath(f.command); err != nil {
		return nil // then nothing on this host filters with it
	}
	var err error
	for range openTries {
		if err = f.try(ctx, choose); err == nil || ctx.Err() != nil {
			break
		}
	}
	return err
}

func (f firewall) try(ctx context.Context, choose func(listing []string) chains) error {
	out, err := f.run(ctx, "-S")
	if err != nil {
		return fmt.Errorf("%w: %w", errNoListing, err)
	}
	listing := strings.Split(out, "\n")
	open := choose(listing)
	for _, chain := range []string{userChain, forwardChain, inputChain} {
		for _, rule := range f.ours(chain) {
			have, want := count(listing, "-A "+chain+" "+rule), 0
			if slices.Contains(open[chain], rule) {
				want = 1
			}
			for ; have < want; have++ {
				if _, err := f.run(ctx, append([]string{"-I", chain}, words(rule)...)...); err != nil {
					return fmt.Errorf("accept containers' traffic: %w", err)
				}
			}
			for ; have > want; have-- {
				if _, err := f.run(ctx, append([]string{"-D", chain}, words(rule)...)...); err != nil {
					return fmt.Errorf("remove an old rule: %w", err)
				}
			}
		}
	}
	return nil
}

func count(lines []string, line string) (n int) {
	for _, l := range lines {
		if strings.TrimSpace(l) == line {
			n++
		}
	}
	return n
}

// words splits a rule as a shell would: the comment is one word.
func words(rule string) []string {
	before, rest, _ := strings.Cut(rule, `"`)
	quoted, after, _ := strings.Cut(rest, `"`)
	return append(append(strings.Fields(before), quoted), strings.Fields(after)...)
}

// run runs the command, which waits up to 5 seconds for its lock.
func (f firewall) run(ctx context.Context, args ...string) (string, error) {
	out, err := exec.CommandContext(ctx, f.command, append([]string{"-w", "5"}, args...)...).Output()
	var exit *exec.ExitError
	if errors.As(err, &exit) {
		err = fmt.Errorf("%s %s: %s", f.command, strings.Join(args, " "), strings.TrimSpace(string(exit.Stderr)))
	}
	return string(out), err
}
