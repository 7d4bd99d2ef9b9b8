package scheduler

import (
	"cmp"
	"maps"
	"slices"
)

// group spreads tasks evenly over its branches. It has one branch for each value of a label. Nodes without
// the label share a branch, as in Swarm.
type group struct {
	branches []branch
	tasks    int
}

// tree groups the nodes by the request's spread labels. Unlike the lazy leaf, it must read every node to find
// the groups.
func (p *Pass) tree() branch {
	all := make([]*node, 0, len(p.state.nodes))
	p.state.order.Scan(func(r rank) bool {
		all = append(all, p.state.nodes[r.id])
		return true
	})
	return p.grow(all, p.req.Spread)
}

// grow builds the spread tree for the given nodes, which must be sorted by load.
func (p *Pass) grow(nodes []*node, labels []string) branch {
	if len(labels) == 0 && p.req.Near != "" {
		return p.nearFirstOf(nodes)
	}
	if len(labels) == 0 {
		return p.leafOf(nodes)
	}
	byValue := map[string][]*node{}
	for _, n := range nodes {
		v := property(n.Node, labels[0])
		byValue[v] = append(byValue[v], n)
	}
	g := &group{}
	for _, v := range slices.Sorted(maps.Keys(byValue)) {
		b := p.grow(byValue[v], labels[1:])
		if p.req.Near != "" && slices.ContainsFunc(byValue[v], p.req.isNear) {
			g.branches = slices.Insert(g.branches, 0, b) // Among branches of equal size, the first one gets the task.
		} else {
			g.branches = append(g.branches, b)
		}
		g.tasks += b.size()
	}
	return g
}

func (p *Pass) leafOf(nodes []*node) branch {
	var free, used []*node
	for _, n := range nodes {
		if p.req.share(n) > 0 {
			used = append(used, n)
		} else {
			free = append(free, n)
		}
	}
	fresh := func() *node {
		if len(free) == 0 {
			return nil
		}
		n := free[0]
		free = free[1:]
		return n
	}
	return newLeaf(&p.req, fresh, slices.Values(used))
}

func (g *group) size() int { return g.tasks }

func (g *group) take(p *Pass) *node {
	for len(g.branches) > 0 {
		least := slices.MinFunc(g.branches, func(a, b branch) int { return cmp.Compare(a.size(), b.size()) })
		if n := least.take(p); n != nil {
			g.tasks++
			return n
		}
		// Remove the branch, because nodes that rejected a task reject all later tasks of the pass too.
		g.branches = slices.DeleteFunc(g.branches, func(b branch) bool { return b == least })
	}
	return nil
}
