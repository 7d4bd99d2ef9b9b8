package overlay

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/network/netkit"
)

const (
	chainToIngress = "to_ingress"
	chainToTask    = "to_ingress_task"

	mapStackChains   = "stack_chains"   // maps the address of a task on this node to the chain of its stack
	mapStackNumbers  = "stack_numbers"  // maps the address of a task on any node to the number of its stack
	setScrapers      = "scrapers"       // the addresses of the tasks on this node that may scrape other stacks
	setScrapeTargets = "scrape_targets" // task . protocol . port tuples that scrapers may use
)

// ingressRules returns the sets and chains that check the first packet from a container to the ingress network, after the
// mesh has redirected it. The chains return if the connection is allowed, because the task's own restrictions still apply.
// As for networks, each stack has a chain that compares against its number; see isolated.
func ingressRules(f netkit.Family, in Ingress) ([]netkit.Set, []netkit.Chain) {
	const refused = "stacks do not reach each other on the ingress network"
	var chains []netkit.Chain
	chainOf, numberOf, scrapers, targets := netkit.Elements{}, netkit.Elements{}, netkit.Elements{}, netkit.Elements{}
	numbers, taken := map[string]uint32{}, hashedNumbers{}
	for _, task := range in.Tasks {
		number, isKnown := numbers[task.Stack]
		if !isKnown {
			number = taken.add(task.Stack)
			numbers[task.Stack] = number
			within := netkit.Rule{Why: "within the stack", Exprs: netkit.Join(destHasNumber(f, mapStackNumbers, number), netkit.Return())}
			chains = append(chains, netkit.Chain{Name: stackChain(number), Rules: append([]netkit.Rule{within}, f.Reject(refused, nil)...)})
		}
		key := netkit.AddrKey(task.Addr)
		numberOf.Add(netkit.Element{Key: key, Data: netkit.IndexKey(number)})
		if task.IsLocal {
			chainOf.Add(netkit.Element{Key: key, Goto: stackChain(number)})
		}
		if task.MayScrape {
			scrapers.Add(netkit.Element{Key: key})
		}
	}
	for _, target := range in.ScrapeTargets {
		targets.Add(netkit.Element{Key: netkit.AddrKey(target.Addr()) + ServicePort{unix.IPPROTO_TCP, target.Port()}.key()})
	}
	sets := []netkit.Set{
		{Name: setIngress, Key: f.AddrType(), Interval: true, Elements: netkit.Subnets(in.Subnets)},
		{Name: mapStackChains, Key: f.AddrType(), Data: nftables.TypeVerdict, Elements: chainOf},
		{Name: mapStackNumbers, Key: f.AddrType(), Data: nftables.TypeMark, Elements: numberOf},
		{Name: setScrapers, Key: f.AddrType(), Elements: scrapers},
		{Name: setScrapeTargets, Key: typeTarget(f), Elements: targets},
	}
	return sets, append(chains,
		netkit.Chain{Name: chainToTask, Rules: slices.Concat(
			[]netkit.Rule{
				{Why: "the test packets of shoal doctor", Exprs: netkit.Join(fromDoctor(), netkit.Return())},
				{Why: "a port for metrics", Exprs: netkit.Join(f.SourceIn(setScrapers), targetIn(f, setScrapeTargets), netkit.Return())},
				{Why: "by the sender's stack", Exprs: []expr.Any{f.Source(netkit.Reg0), netkit.Continue(mapStackChains)}},
			},
			f.Reject(refused, nil),
		)},
		// This rule needs a chain of its own, because it is added slightly after the others; see netkit.Chain.
		netkit.Chain{Name: chainToIngress, Rules: []netkit.Rule{{
			Why:   "not through a published port",
			Exprs: netkit.Join(f.OriginalDestIn(setIngress, netip.Addr{}), netkit.Goto(chainToTask)),
		}}},
	)
}

func stackChain(number uint32) string { return fmt.Sprintf("stack_%08x", number) }

// fromDoctor matches packets from the interface with which "shoal doctor" acts as a task.
func fromDoctor() []expr.Any {
	return []expr.Any{
		&expr.Meta{Key: expr.MetaKeyIIFNAME, Register: netkit.Reg0},
		&expr.Cmp{Op: expr.CmpOpEq, Register: netkit.Reg0, Data: []byte(netkit.IfaceKey(netkit.DoctorIface))},
	}
}
