package scheduler

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"

	"github.com/docker/docker/api/types/swarm"
)

// Generic resources are resources that a node declares and that the scheduler only counts, without knowing
// their meaning. They are either named, such as individual GPUs, or a plain amount.

// Amount is a requested amount of one kind of generic resource.
type Amount struct {
	Kind  string
	Value int64
}

// String returns the amount in the format of Docker's flags.
func (a Amount) String() string { return fmt.Sprintf("%s=%d", a.Kind, a.Value) }

// amounts returns the generic resources that a spec reserves, summed by kind.
func amounts(list []swarm.GenericResource) (out []Amount) {
	for _, r := range list {
		d := r.DiscreteResourceSpec
		if d == nil {
			continue
		}
		if i := slices.IndexFunc(out, func(a Amount) bool { return a.Kind == d.Kind }); i >= 0 {
			out[i].Value += d.Value
		} else {
			out = append(out, Amount{d.Kind, d.Value})
		}
	}
	slices.SortFunc(out, func(a, b Amount) int { return cmp.Compare(a.Kind, b.Kind) })
	return out
}

// generic holds the generic resources that the tasks on a node use.
type generic struct {
	amount map[string]int64
	named  map[swarm.NamedGenericResource]int
}

func (g *generic) add(list []swarm.GenericResource, sign int) {
	if len(list) > 0 && g.amount == nil {
		g.amount, g.named = map[string]int64{}, map[swarm.NamedGenericResource]int{}
	}
	for _, r := range list {
		if d := r.DiscreteResourceSpec; d != nil {
			if g.amount[d.Kind] += int64(sign) * d.Value; g.amount[d.Kind] == 0 {
				delete(g.amount, d.Kind)
			}
		}
		if n := r.NamedResourceSpec; n != nil {
			if g.named[*n] += sign; g.named[*n] == 0 {
				delete(g.named, *n)
			}
		}
	}
}

// free returns the unused generic resources of one kind on a node: the free names and the free amount.
func (n *node) free(kind string) (names []string, amount int64) {
	for _, r := range n.Description.Resources.GenericResources {
		if s := r.NamedResourceSpec; s != nil && s.Kind == kind && n.generic.named[*s] == 0 {
			names = append(names, s.Value)
		}
		if d := r.DiscreteResourceSpec; d != nil && d.Kind == kind {
			amount += d.Value
		}
	}
	return names, max(0, amount-n.generic.amount[kind])
}

// genericAmounts excludes nodes that do not have the requested amounts of generic resources left.
type genericAmounts []Amount

func (f genericAmounts) accepts(n *node) bool { return f.missing(n) < 0 }

func (f genericAmounts) refusal(r refused) string {
	want := f[f.missing(r.nodes[0])]
	number := func(n int64) string { return strconv.FormatInt(n, 10) }
	return insufficient(want.Kind, r, r.most(func(n *node) int64 { return n.has(want.Kind) }, number), number(want.Value))
}

// missing returns the index of the first requested generic resource that a node does not have enough of, or -1.
func (f genericAmounts) missing(n *node) int {
	return slices.IndexFunc(f, func(a Amount) bool { return n.has(a.Kind) < a.Value })
}

// has returns how many units of a generic resource are free on a node, whether they are named or a plain amount.
func (n *node) has(kind string) int64 {
	names, amount := n.free(kind)
	return max(int64(len(names)), amount)
}

// claim chooses the generic resources for a task on a node. It uses named resources if enough of them are free.
func (q *Request) claim(n *node) (out []swarm.GenericResource) {
	for _, a := range q.Generic {
		names, _ := n.free(a.Kind)
		if int64(len(names)) < a.Value {
			out = append(out, swarm.GenericResource{DiscreteResourceSpec: &swarm.DiscreteGenericResource{Kind: a.Kind, Value: a.Value}})
			continue
		}
		slices.Sort(names)
		for _, name := range names[:a.Value] {
			out = append(out, swarm.GenericResource{NamedResourceSpec: &swarm.NamedGenericResource{Kind: a.Kind, Value: name}})
		}
	}
	return out
}
