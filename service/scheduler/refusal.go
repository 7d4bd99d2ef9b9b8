package scheduler

import (
	"slices"
	"strings"

	"shoal/internal/api"
)

// NoSuitableNode begins the reason of a task that all nodes refuse.
const NoSuitableNode = "no suitable node"

// refusals records which nodes refused a request, by filter.
type refusals struct {
	filters []filter
	own     int       // how many of them are for a node's own state
	nodes   [][]*node // by the index of the filter
	said    string    // last result of explain; "" if a node was added since
}

func newRefusals(q *Request) *refusals {
	f, own := q.filters()
	return &refusals{filters: f, own: own, nodes: make([][]*node, len(f))}
}

// accepts asks a node, and records a refusal.
func (r *refusals) accepts(n *node) bool {
	for i, f := range r.filters {
		if !f.accepts(n) {
			r.nodes[i], r.said = append(r.nodes[i], n), ""
			return false
		}
	}
	return true
}

// explain returns in one line why a task has no node.
func (r *refusals) explain() string {
	if r.said != "" {
		return r.said
	}
	// A node's own state comes last: the rest concerns the spec, which the user can change.
	own, spec := r.reasons(0, r.own), r.reasons(r.own, len(r.filters))
	slices.Reverse(own)
	if all := append(spec, own...); len(all) > 0 {
		r.said = NoSuitableNode + " (" + strings.Join(all, "; ") + ")"
	} else {
		r.said = NoSuitableNode + " (the cluster has no nodes)"
	}
	return r.said
}

func (r *refusals) reasons(from, to int) (out []string) {
	for i := from; i < to; i++ {
		if n := r.nodes[i]; len(n) > 0 {
			out = append(out, r.filters[i].refusal(refused{nodes: n}))
		}
	}
	return out
}

// Refusal returns why no node would take one more task; "" if one would. It places
// nothing.
func (s *State) Refusal(q Request) string {
	why := newRefusals(&q)
	found := false
	s.order.Scan(func(r rank) bool {
		found = why.accepts(s.nodes[r.id])
		return !found
	})
	if found {
		return ""
	}
	return why.explain()
}

// RefusalToReplace returns why the node of a task would not take another in its place;
// "" if it would.
func (s *State) RefusalToReplace(q Request, gone *api.Task) string {
	why := newRefusals(&q)
	n, ok := s.nodes[gone.NodeID]
	if !ok {
		return why.explain()
	}
	if l, counted := s.loads[gone.ID]; counted && l.node == n {
		s.shift(l, -1)
		defer s.shift(l, 1)
	}
	if why.accepts(n) {
		return ""
	}
	return why.explain()
}

// NodeFit is the answer of one node for one more task.
type NodeFit struct {
	NodeID string
	Why    string // "" if it would take the task
}

// Explain asks every node, the least busy first. It places nothing.
func (s *State) Explain(q Request) []NodeFit {
	filters, _ := q.filters()
	out := make([]NodeFit, 0, len(s.nodes))
	s.order.Scan(func(r rank) bool {
		out = append(out, NodeFit{NodeID: r.id, Why: firstRefusal(filters, s.nodes[r.id])})
		return true
	})
	return out
}

// firstRefusal returns why a node that the reader knows takes no task; "" if it does.
func firstRefusal(filters []filter, n *node) string {
	if i := slices.IndexFunc(filters, func(f filter) bool { return !f.accepts(n) }); i >= 0 {
		return filters[i].refusal(refused{nodes: []*node{n}, known: true})
	}
	return ""
}
