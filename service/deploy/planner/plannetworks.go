package planner

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/network"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
)

func (p *planner) findNetwork(name string) (network.Summary, bool) {
	for _, n := range p.state.Networks {
		if n.Name == name {
			return n, true
		}
	}
	return network.Summary{}, false
}

func (p *planner) planNetworks() {
	for _, n := range p.stack.Networks {
		has, exists := p.findNetwork(n.Name)
		op := Operation{Verb: VerbCreate, StackObject: api.StackObject{Kind: api.KindNetwork, Name: n.Name, ID: has.ID}, Network: &n}
		if !exists {
			p.result.add(op, Create)
			continue
		}
		p.result.IDs.Networks[n.Name] = has.ID
		op.Warnings = keptSettings(has, n)
		if gainsIPv6(has, n) {
			op.Verb = VerbUpdate
			p.result.add(op, InPlace, append(slices.Clone(op.Warnings), "IPv6 is enabled, but only for tasks that start after the deployment")...)
			continue
		}
		op.Verb = VerbKeep
		p.result.add(op, Unchanged, slices.Clone(op.Warnings)...)
	}
}

// gainsIPv6 reports whether the deployment enables IPv6 on an existing network. No other setting of an
// existing network can change.
func gainsIPv6(has network.Summary, want compose.Network) bool {
	return !has.EnableIPv6 && want.Options.EnableIPv6 != nil && *want.Options.EnableIPv6 && has.Driver == api.OverlayDriver
}

// keptSettings returns a note for each setting of an existing network that differs from the Compose file and
// cannot be changed.
func keptSettings(has network.Summary, want compose.Network) (notes []string) {
	note := func(setting, is, says string) {
		if is != says {
			notes = append(notes, fmt.Sprintf("network %s already exists and is not changed: "+
				"%s is %s, but the Compose file says %s; remove the network and deploy again", want.Name, setting, is, says))
		}
	}
	note("driver", has.Driver, want.Options.Driver)
	note("internal", fmt.Sprint(has.Internal), fmt.Sprint(want.Options.Internal))
	note("encrypted", fmt.Sprint(api.Encrypts(has.Options)), fmt.Sprint(api.Encrypts(want.Options.Options)))
	note("attachable", fmt.Sprint(has.Attachable), fmt.Sprint(want.Options.Attachable))
	note("label "+api.AllowFromLabel, cmp.Or(has.Labels[api.AllowFromLabel], "missing"), cmp.Or(want.Options.Labels[api.AllowFromLabel], "missing"))
	if ipam := want.Options.IPAM; ipam != nil {
		for _, pool := range ipam.Config {
			var same []string // existing subnets of the same IP family
			for _, c := range has.IPAM.Config {
				if strings.Contains(c.Subnet, ":") == strings.Contains(pool.Subnet, ":") {
					same = append(same, c.Subnet)
				}
			}
			if pool.Subnet != "" && len(same) > 0 && !slices.Contains(same, pool.Subnet) {
				note("subnet", strings.Join(same, " and "), pool.Subnet)
			}
		}
	}
	return notes
}
