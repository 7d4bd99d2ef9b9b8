package swarm

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
)

func addressFlags() flags.Set {
	return flags.Set{
		flags.Many("address", "", "address", "Add a floating IP, which is assigned to one node and moves to another node if that "+
			"node fails: ADDRESS[/BITS][,constraint=node.labels.edge==true][,site=any]", api.ParseFloatingAddress),
		flags.Many("address-rm", "", "address", "Remove a floating IP", parseAddress),
	}
}

// parseAddress parses an IP address with or without a prefix length.
func parseAddress(s string) (netip.Addr, error) {
	if p, err := netip.ParsePrefix(s); err == nil {
		return p.Addr(), nil
	}
	a, err := netip.ParseAddr(s)
	if err != nil {
		return a, errors.New("must be an IP address, such as 192.0.2.10")
	}
	return a, nil
}

// setAddresses updates the floating IPs in the swarm spec: --address adds or replaces a floating IP, and
// --address-rm removes one.
func setAddresses(f flags.Set, spec *swarm.Spec) error {
	if !f.AnyChanged(addressFlags().Names()...) {
		return nil
	}
	all, err := api.ParseFloatingAddresses(spec.Labels[api.AddressesLabel])
	if err != nil {
		return fmt.Errorf("the swarm's label %s: %w", api.AddressesLabel, err)
	}
	for _, gone := range flags.Get[[]netip.Addr](f, "address-rm") {
		n := slices.IndexFunc(all, func(a api.FloatingAddress) bool { return a.Prefix.Addr() == gone })
		if n < 0 {
			return fmt.Errorf("--address-rm %s: the swarm has no such floating IP", gone)
		}
		all = slices.Delete(all, n, n+1)
	}
	for _, a := range flags.Get[[]api.FloatingAddress](f, "address") {
		n := slices.IndexFunc(all, func(o api.FloatingAddress) bool { return o.Prefix.Addr() == a.Prefix.Addr() })
		if n < 0 {
			all = append(all, a)
		} else {
			all[n] = a
		}
	}
	setLabel(spec, api.AddressesLabel, api.FormatFloatingAddresses(all))
	return nil
}

const (
	// floatingIPTimeout is how long the command waits for a node to take a new floating IP before it prints a warning.
	floatingIPTimeout = 5 * time.Second
	addressPoll       = 100 * time.Millisecond
)

// showAddresses prints which node holds each new floating IP, or why no node holds it.
func showAddresses(ctx context.Context, cli *command.CLI, f flags.Set) error {
	added := flags.Get[[]api.FloatingAddress](f, "address")
	ours := func(s api.AddressStatus) bool {
		return slices.ContainsFunc(added, func(a api.FloatingAddress) bool { return a.Prefix.String() == s.Address })
	}
	var all []api.AddressStatus
	ctx, cancel := context.WithTimeout(ctx, floatingIPTimeout)
	defer cancel()
	var err error
	notify.Until(ctx, addressPoll, func() bool {
		var now []api.AddressStatus
		if now, err = cli.Cluster().FloatingIPs(ctx); err != nil {
			return true
		}
		all = slices.DeleteFunc(now, func(s api.AddressStatus) bool { return !ours(s) })
		return !slices.ContainsFunc(all, func(s api.AddressStatus) bool { return !s.Held })
	})
	if err != nil && len(all) == 0 {
		return err
	}
	for _, s := range all {
		switch {
		case s.Held:
			fmt.Fprintf(cli.Out, "Node %s holds floating IP %s.\n", s.Node, s.Address)
		case s.Problem == "":
			cli.Warnf("node %s does not hold floating IP %s yet: see \"shoal doctor\".", s.Node, s.Address)
		case s.Node == "":
			cli.Warnf("%s: %s", s.Address, s.Problem)
		default:
			cli.Warnf("node %s does not hold floating IP %s: %s", s.Node, s.Address, s.Problem)
		}
	}
	return nil
}
