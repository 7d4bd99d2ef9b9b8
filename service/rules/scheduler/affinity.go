package scheduler

import (
	"fmt"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// ZoneLabel is the node label over whose values the members of an anti-affinity group are spread.
const ZoneLabel = "node.labels.zone"

// Apart is the requirement that a node has no other member of an anti-affinity group.
type Apart struct {
	Group    string
	Services []Peer // includes the service of the request
	// Reserved names the member that has its data on a node, by node ID. That member may have no task there now.
	Reserved map[string]string
}

// Peer is a service of an anti-affinity group.
type Peer struct{ ID, Name string }

// KeepApart adds an anti-affinity group to a request. All spread preferences then count the members of the whole group.
func (q *Request) KeepApart(group *Apart) {
	q.Apart = group
	if !slices.Contains(q.Spread, ZoneLabel) {
		q.Spread = append(slices.Clip(q.Spread), ZoneLabel)
	}
}

// WithoutApart returns the request for a task that may share its node with members of its group.
func (q Request) WithoutApart() Request {
	q.Apart = nil
	return q
}

// keepsApart reports whether the anti-affinity group restricts the choice of a node. It does not if a volume decides,
// because the task could then run nowhere after a failover, a restore on fewer nodes, or the addition of the label.
func (q *Request) keepsApart() bool {
	return q.Apart != nil && (q.Volume == nil || q.Volume.NodeID == "")
}

// tasksOn counts the group's tasks on a node. A reserved node counts as having a task.
func (f *Apart) tasksOn(n *node) (count int) {
	for _, s := range f.Services {
		count += n.services[s.ID]
	}
	if count == 0 && f.Reserved[n.ID] != "" {
		return 1
	}
	return count
}

func (f *Apart) accepts(n *node) bool { return f.tasksOn(n) == 0 }

func (f *Apart) refusal(r refused) string {
	label, n := api.ApartLabel+"="+f.Group, r.nodes[0]
	if !r.known {
		return fmt.Sprintf("%s: the group already has a member%s", label, r.on())
	}
	for _, s := range f.Services {
		if n.services[s.ID] > 0 {
			return fmt.Sprintf("%s: the node has a task of %s", label, s.Name)
		}
	}
	return fmt.Sprintf("%s: the node has the data of %s", label, f.Reserved[n.ID])
}

// AcceptsSameMember reports whether a node with one task of an anti-affinity group accepts that task's replacement.
func (s *State) AcceptsSameMember(q Request, nodeID string) bool {
	n, ok := s.nodes[nodeID]
	return ok && q.Apart.tasksOn(n) == 1 && s.RefusalAt(q.WithoutApart(), nodeID) == ""
}

// HasTasks reports whether any node has a wanted task of a service.
func (s *State) HasTasks(serviceID string) bool { return len(s.services[serviceID]) > 0 }

// isNear reports whether a node has a task of the service that the request prefers.
func (q *Request) isNear(n *node) bool { return q.Near != "" && n.services[q.Near] > 0 }

// nearFirst is a branch that uses its other nodes only if all preferred nodes reject the task.
type nearFirst struct{ near, others branch }

func (p *Pass) nearFirstOf(nodes []*node) branch {
	var near, others []*node
	for _, n := range nodes {
		if p.req.isNear(n) {
			near = append(near, n)
		} else {
			others = append(others, n)
		}
	}
	return &nearFirst{near: p.leafOf(near), others: p.leafOf(others)}
}

func (b *nearFirst) size() int { return b.near.size() + b.others.size() }

func (b *nearFirst) take(p *Pass) *node {
	if n := b.near.take(p); n != nil {
		return n
	}
	return b.others.take(p)
}
