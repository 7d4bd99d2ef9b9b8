package overlay

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/network/netkit"
)

// The container engine makes the FORWARD chain drop unknown traffic. It creates the DOCKER-USER chain for the
// operator's rules and jumps to that chain first.
const (
	userChain    = "DOCKER-USER"
	forwardChain = "FORWARD"
	inputChain   = "INPUT"
)

// comment is the comment that explains shoal's iptables rules in rule listings.
const comment = "shoal: decided in nftables table " + tableName

var (
	iptables  = firewall{"iptables", netkit.IPv4}
	ip6tables = firewall{"ip6tables", netkit.IPv6}
)

// dnsInputRules returns iptables rules that accept DNS queries from containers, for hosts whose own firewall
// drops incoming packets.
func dnsInputRules(f netkit.Family) []string {
	var rules []string
	for _, proto := range []string{"udp", "tcp"} {
		rules = append(rules, fmt.Sprintf(`-d %s/%d -i %s+ -p %s -m %s --dport %d -m comment --comment "%s" -j ACCEPT`,
			f.Gateway(), f.Gateway().BitLen(), netkit.IfacePrefix, proto, proto, netkit.NamesPort, comment))
	}
	return rules
}

// insideRules returns iptables rules that accept the encrypted tunnel's packets, which WireGuard has already
// authenticated.
func insideRules() []string {
	return []string{`-i ` + netkit.WireGuard + ` -p udp -m comment --comment "` + comment + `" -j ACCEPT`}
}

// openTries is the maximum number of attempts to update the iptables rules. The engine or another program may
// rewrite the rules between the listing and the change.
const openTries = 3

// forwardNeeds says which traffic the host's iptables rules must accept, besides that of local containers over IPv4.
type forwardNeeds struct {
	tunnel, secondTunnel, encrypted, ipv6 bool
}

// forwardCheck records the last successful call of openForward.
type forwardCheck struct {
	needs      forwardNeeds
	generation uint32 // the nftables generation before the call
}

// keepForwardOpen calls openForward, unless neither the needs nor the host's rules have changed since the last call.
// That saves two processes in each periodic check. Legacy iptables has no generation ID, so it is always run.
func (o *Overlay) keepForwardOpen(ctx context.Context, needs forwardNeeds) error {
	generation, err := netkit.Generation()
	check := forwardCheck{needs, generation}
	canTellChanges := err == nil && !usesLegacyIptables()
	if canTellChanges && o.forwardChecked != nil && *o.forwardChecked == check {
		return nil
	}
	o.forwardChecked = nil
	if err := openForward(ctx, needs); err != nil {
		return err
	}
	if canTellChanges {
		o.forwardChecked = &check
	}
	return nil
}

// openForward allows the traffic of shoal's interfaces in the iptables FORWARD chain, and DNS queries in the
// INPUT chain. It runs the iptables command, as the engine does, so that both use the same backend, legacy or
// nftables.
func openForward(ctx context.Context, needs forwardNeeds) error {
	open := []string{containerIfaces}
	if needs.tunnel {
		open = append(open, netkit.Tunnel)
	}
	if needs.secondTunnel {
		open = append(open, netkit.SecondTunnel)
	}
	var open6, input6 []string
	if needs.encrypted {
		open = append(open, netkit.EncryptedTunnel)
		input6 = insideRules()
	}
	if needs.ipv6 {
		open6, input6 = open, append(input6, dnsInputRules(netkit.IPv6)...)
	}
	// Update both iptables and ip6tables, even if one of them fails.
	return errors.Join(iptables.open(ctx, open, dnsInputRules(netkit.IPv4)), ip6tables.open(ctx, open6, input6))
}

// closeForward undoes openForward.
func closeForward(ctx context.Context) error {
	return errors.Join(iptables.open(ctx, nil, nil), ip6tables.open(ctx, nil, nil), ip6tables.removeUnused(ctx))
}

// removeUnused removes the nftables filter table that ip6tables created for shoal's rules, if the table is
// empty. The IPv4 table is never removed, because the engine uses it.
func (f firewall) removeUnused(ctx context.Context) error {
	table := netkit.NewTable(f.family, "filter", zap.NewNop())
	if there, err := table.Exists(); !there {
		return err
	}
	out, err := f.run(ctx, "-S")
	if err != nil || strings.TrimSpace(out) != "-P INPUT ACCEPT\n-P FORWARD ACCEPT\n-P OUTPUT ACCEPT" {
		return nil // Other programs are using the table.
	}
	return table.Clear()
}

// open sets shoal's iptables rules for traffic that is forwarded through the given interfaces and for the
// host's input. If the node uses neither IPv6 nor encrypted networks, it needs no IPv6 rules. In that case,
// failing to list the IPv6 rules is not an error, because such a host cannot have any of shoal's rules.
func (f firewall) open(ctx context.Context, ifaces, input []string) error {
	if _, err := exec.LookPath(f.command); err != nil {
		return nil // The command is not installed, so nothing on this host uses it to filter traffic.
	}
	var err error
	for range openTries {
		if err = f.try(ctx, ifaces, input); err == nil || ctx.Err() != nil {
			break
		}
	}
	if f.family == netkit.IPv6 && len(ifaces)+len(input) == 0 && errors.Is(err, errNoListing) {
		return nil
	}
	return err
}

var errNoListing = errors.New("cannot list the host's firewall rules")

// firewall is the iptables or ip6tables command, which the engine and users use to set rules.
type firewall struct {
	command string
	family  netkit.Family
}

// try applies changes until a listing shows that the rules are in place. It must check again because rules
// are inserted by position and the engine may move its own rules in the meantime. If the rules are already in
// place, a single listing is enough.
func (f firewall) try(ctx context.Context, ifaces, input []string) error {
	for range openTries {
		listing, err := f.run(ctx, "-S")
		if err != nil {
			return fmt.Errorf("%w: %w", errNoListing, err)
		}
		changes := append(forwardChanges(listing, ifaces), f.inputChanges(listing, input)...)
		if len(changes) == 0 {
			return nil
		}
		for _, change := range changes {
			if _, err := f.run(ctx, change...); err != nil {
				return fmt.Errorf("update the firewall rules that accept containers' traffic: %w", err)
			}
		}
	}
	return nil // Another program keeps changing the rules. The next periodic check will correct them.
}

// inputChanges returns the iptables commands that make the INPUT chain contain exactly the wanted rules for
// DNS and the encrypted tunnel.
func (f firewall) inputChanges(listing string, want []string) [][]string {
	input := chainIn(listing, inputChain)
	for _, rule := range append(dnsInputRules(f.family), insideRules()...) {
		switch {
		case !slices.Contains(want, rule):
			input.keepLast(rule, 0)
		case slices.Contains(input.rules, rule):
			input.keepLast(rule, 1)
		default:
			input.insert(0, rule)
		}
	}
	return input.changes
}

// words splits an iptables rule into arguments as a shell would, so the quoted comment is one argument.
func words(rule string) []string {
	before, rest, _ := strings.Cut(rule, `"`)
	quoted, after, _ := strings.Cut(rest, `"`)
	return append(append(strings.Fields(before), quoted), strings.Fields(after)...)
}

// run runs the iptables command, which waits up to 5 seconds for the xtables lock.
func (f firewall) run(ctx context.Context, args ...string) (string, error) {
	out, err := exec.CommandContext(ctx, f.command, append([]string{"-w", "5"}, args...)...).Output()
	var exit *exec.ExitError
	if errors.As(err, &exit) {
		err = fmt.Errorf("%s %s: %s", f.command, strings.Join(args, " "), strings.TrimSpace(string(exit.Stderr)))
	}
	return string(out), err
}
