package scheduler

import (
	"errors"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// NoSuitableNode is the prefix of the error of a task that no node accepts.
const NoSuitableNode = "no suitable node"

// refusals records which nodes each filter rejected for a request.
type refusals struct {
	filters []filter
	own     int       // number of leading filters that check a node's own state
	nodes   [][]*node // the rejected nodes, indexed like filters
	said    string    // cached result of explain; "" if a node has been rejected since
}

func newRefusals(q *Request) *refusals {
	f, own := q.filters()
	return &refusals{filters: f, own: own, nodes: make([][]*node, len(f))}
}

// accepts runs the filters on a node and records the first filter that rejects it.
func (r *refusals) accepts(n *node) bool {
	for i, f := range r.filters {
		if !f.accepts(n) {
			r.nodes[i], r.said = append(r.nodes[i], n), ""
			return false
		}
	}
	return true
}

// err returns the error of a task that all nodes refuse.
func (r *refusals) err() error {
	return api.WithReason(errors.New(r.explain()), api.Reason{Code: api.ReasonNoSuitableNode})
}

// explain returns a one-line explanation of why a task cannot be scheduled.
func (r *refusals) explain() string {
	if r.said != "" {
		return r.said
	}
	// List reasons about the nodes' own state last, because the other reasons concern the spec, which the
	// user can change.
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

// Refusal returns the reason why no node would accept one more task, or "" if some node would. It does not
// place a task.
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

// RefusalToReplace returns the reason why a task's node would not accept another task in its place, or "" if
// it would.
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

// NodeFit says whether one node would accept one more task.
type NodeFit struct {
	NodeID string
	Why    string // the reason why the node rejects the task; "" if it accepts the task
}

// Explain evaluates every node for one more task, least busy node first. It does not place a task.
func (s *State) Explain(q Request) []NodeFit {
	filters, _ := q.filters()
	out := make([]NodeFit, 0, len(s.nodes))
	s.order.Scan(func(r rank) bool {
		out = append(out, NodeFit{NodeID: r.id, Why: firstRefusal(filters, s.nodes[r.id])})
		return true
	})
	return out
}

// firstRefusal returns the reason why a single node rejects a task, or "" if it accepts the task. The message
// does not name the node.
func firstRefusal(filters []filter, n *node) string {
	if i := slices.IndexFunc(filters, func(f filter) bool { return !f.accepts(n) }); i >= 0 {
		return filters[i].refusal(refused{nodes: []*node{n}, known: true})
	}
	return ""
}
