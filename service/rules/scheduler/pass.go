package scheduler

import (
	"cmp"
	"container/heap"
	"iter"
	"maps"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Pass is a scheduling pass that places the tasks of one revision, one at a time. While a pass is in use,
// nothing else may change its State.
type Pass struct {
	state *State
	req   Request
	root  branch
	why   *refusals
	// avoided are nodes that accept the task but are used only as a last resort, because tasks have failed on
	// them or because they are flapping.
	avoided []*node
}

// branch is a part of the spread tree: either a leaf that contains nodes, or a group of branches.
type branch interface {
	// take returns the best node in the branch, or nil if all its nodes reject the task.
	take(p *Pass) *node
	// size returns how many of the service's tasks are on the branch's nodes.
	size() int
}

// Pass starts a scheduling pass for a request.
func (s *State) Pass(q Request) *Pass {
	p := &Pass{state: s, req: q, why: newRefusals(&q)}
	if len(q.Spread) > 0 || q.Near != "" {
		p.root = p.tree()
	} else {
		p.root = p.lazy()
	}
	return p
}

// Place chooses a node for one task, and records the task and its generic resources on that node. The error
// explains why no node accepts the task.
func (p *Pass) Place(t *api.Task) (nodeID string, got []swarm.GenericResource, err error) {
	n := p.root.take(p)
	if n == nil {
		n = p.lastResort()
	}
	if n == nil {
		return "", nil, p.why.err()
	}
	return n.ID, p.give(t, n), nil
}

// PlaceOn places a task that is bound to one node, such as a task of a global service, if that node accepts it.
func (p *Pass) PlaceOn(t *api.Task) (got []swarm.GenericResource, err error) {
	why := newRefusals(&p.req)
	n, ok := p.state.nodes[t.Home]
	if !ok || !why.accepts(n) {
		return nil, why.err()
	}
	return p.give(t, n), nil
}

func (p *Pass) give(t *api.Task, n *node) []swarm.GenericResource {
	got := p.req.claim(n)
	uses := need{serviceID: p.req.ServiceID, cpus: p.req.NanoCPUs, memory: p.req.Memory, ports: p.req.HostPorts, generic: got}
	p.state.set(t.ID, load{node: n, need: p.state.share(uses), wanted: true})
	return got
}

// accepts runs the filters on a node and records a rejection. A node that rejects a task once rejects all
// later tasks of the pass too, because a pass only adds tasks.
func (p *Pass) accepts(n *node) bool {
	if !p.why.accepts(n) {
		return false
	}
	if p.req.Avoid[n.ID] > 0 || n.Outages.Flapping {
		p.avoided = append(p.avoided, n)
		return false
	}
	return true
}

// lastResort returns the best of the avoided nodes, or nil if none of them accepts the task.
func (p *Pass) lastResort() *node {
	slices.SortStableFunc(p.avoided, func(a, b *node) int {
		return cmp.Or(
			cmp.Compare(p.req.Avoid[a.ID], p.req.Avoid[b.ID]),
			cmp.Compare(p.req.share(a), p.req.share(b)),
			a.rank().compare(b.rank()))
	})
	for i, n := range p.avoided {
		if p.why.accepts(n) { // Check again, because this pass may have placed tasks on the node in the meantime.
			p.avoided = p.avoided[i:]
			return n
		}
	}
	p.avoided = nil
	return nil
}

// leaf is a set of candidate nodes for scheduling that differ only in their load. Nodes without a task of the
// service are used first, least busy first. The function in the field fresh returns those nodes one at a
// time.
type leaf struct {
	fresh func() *node // returns nil when no nodes are left
	used  shared
	given *node // the node that the last take returned; its load has changed since
	tasks int
}

// lazy returns all nodes as one set of scheduling candidates (a leaf), which reads the scheduler's list of
// nodes sorted by load only as far as needed. During a scheduling pass, that order changes only when the pass
// places a task. A node that got a task appears again later in the list and is skipped, because it now has a
// task of the service.
func (p *Pass) lazy() branch {
	at := rank{tasks: -1}
	fresh := func() *node {
		var found *node
		p.state.order.Ascend(at, func(r rank) bool {
			n := p.state.nodes[r.id]
			if r == at || p.req.share(n) > 0 {
				return true
			}
			at, found = r, n
			return false
		})
		return found
	}
	return newLeaf(&p.req, fresh, maps.Values(p.state.services[p.req.ServiceID]))
}

// newLeaf returns a set of candidate nodes for scheduling (a leaf of the spread tree). used iterates over the
// nodes that may already have tasks of the service.
func newLeaf(q *Request, fresh func() *node, used iter.Seq[*node]) *leaf {
	l := &leaf{fresh: fresh, used: shared{req: q}}
	for n := range used {
		tasks := q.share(n)
		if tasks <= 0 {
			continue // Skip this node, because it has no task of the service. Such nodes are returned by the function fresh instead.
		}
		l.used.nodes = append(l.used.nodes, n)
		l.tasks += tasks
	}
	heap.Init(&l.used)
	return l
}

func (l *leaf) size() int { return l.tasks }

func (l *leaf) take(p *Pass) *node {
	if l.given != nil {
		heap.Push(&l.used, l.given)
		l.given = nil
	}
	for l.fresh != nil {
		n := l.fresh()
		if n == nil {
			l.fresh = nil
		} else if p.accepts(n) {
			return l.give(n)
		}
	}
	for l.used.Len() > 0 {
		if n := heap.Pop(&l.used).(*node); p.accepts(n) {
			return l.give(n)
		}
	}
	return nil
}

func (l *leaf) give(n *node) *node {
	l.given = n
	l.tasks++
	return n
}

// shared is a heap of the nodes that already have tasks of the service. Nodes with the fewest of those tasks
// come first, and among them the least busy nodes.
type shared struct {
	req   *Request
	nodes []*node
}

func (h *shared) Len() int      { return len(h.nodes) }
func (h *shared) Swap(i, j int) { h.nodes[i], h.nodes[j] = h.nodes[j], h.nodes[i] }
func (h *shared) Push(x any)    { h.nodes = append(h.nodes, x.(*node)) }

func (h *shared) Pop() any {
	last := len(h.nodes) - 1
	n := h.nodes[last]
	h.nodes = h.nodes[:last]
	return n
}

func (h *shared) Less(i, j int) bool {
	a, b := h.nodes[i], h.nodes[j]
	return cmp.Or(cmp.Compare(h.req.share(a), h.req.share(b)), a.rank().compare(b.rank())) < 0
}
